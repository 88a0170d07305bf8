//! Decides which certificates are trusted.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio_rustls::rustls;

use crate::Failure;
use crate::client::aside;

/// The most bytes of a file with certificates. All public authorities together have 250 kB.
const MAX_BUNDLE: u64 = 4 << 20;

/// The certificates of the system, and those of one more file.
#[derive(Debug)]
pub(super) struct Trust {
    bundle: Option<PathBuf>,
    loaded: Mutex<Option<Arc<ClientConfig>>>,
}

impl Trust {
    pub(super) fn new(bundle: Option<PathBuf>) -> Self {
        Self { bundle, loaded: Mutex::default() }
    }

    pub(super) async fn config(&self) -> Result<Arc<ClientConfig>, Failure> {
        if let Some(config) = self.loaded().clone() {
            return Ok(config);
        }
        let bundle = self.bundle.clone();
        let config = aside(move || load(bundle.as_deref())).await?.ok_or(Failure::Certificate)?;
        Ok(self.loaded().insert(Arc::new(config)).clone())
    }

    /// Makes the next connection read the files again, so that a new certificate needs no restart.
    pub(super) fn forget(&self) {
        *self.loaded() = None;
    }

    fn loaded(&self) -> MutexGuard<'_, Option<Arc<ClientConfig>>> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns `None` if nothing is trusted.
fn load(bundle: Option<&Path>) -> Option<ClientConfig> {
    // The path may come from another device, and name a pipe here.
    let bundle = bundle.filter(|path| path.metadata().is_ok_and(|it| it.is_file() && it.len() <= MAX_BUNDLE));
    let mut trusted = rustls_native_certs::load_native_certs().certs;
    trusted.extend(rustls_native_certs::load_certs_from_paths(bundle, None).certs);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    #[allow(
        deprecated,
        reason = "ring has no post-quantum key exchange, and the workspace has no other library"
    )]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone()).build().ok()?;
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.expect("ring has ciphers for every version").dangerous();
    Some(
        builder
            .with_custom_certificate_verifier(Arc::new(Verifier { chains, trusted }))
            .with_no_client_auth(),
    )
}

/// Also accepts a trusted authority's own certificate from a server, as OpenSSL and Go do.
/// `openssl req -x509` makes such a certificate.
#[derive(Debug)]
struct Verifier {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.chains.verify_server_cert(shown, intermediates, name, ocsp, now) {
            // webpki has checked the dates before it reports this.
            Err(Error::InvalidCertificate(CertificateError::Other(why)))
                if matches!(why.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
                    && self.trusted.contains(shown) =>
            {
                rustls::client::verify_server_name(&shown.try_into()?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, shown, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, shown, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
