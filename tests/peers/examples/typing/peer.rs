//! Two repositories of samod, with files and plain TCP. They neither sign nor encrypt, nor wait for the disk.

use automerge::transaction::Transactable;
use automerge::{Automerge, AutomergeError, ObjId, ObjType, ROOT, ReadDoc};
use futures::StreamExt;
use futures::stream::LocalBoxStream;
use samod::storage::TokioFilesystemStorage;
use samod::{AcceptorHandle, DocHandle, Repo, Url};
use tempfile::TempDir;

use crate::{BODY, Outcome, Pair};

pub struct Devices {
    repos: [Repo; 2],
    docs: [(DocHandle, LocalBoxStream<'static, ()>); 2],
    body: ObjId,
    len: usize,
    _kept: (TempDir, AcceptorHandle),
}

fn insert(doc: &mut Automerge, body: &ObjId, index: usize) -> Result<(), AutomergeError> {
    doc.transact(|tx| tx.splice_text(body, index, 0, "x")).map(drop).map_err(|failure| failure.error)
}

fn document(notes: usize, age: usize) -> Outcome<(Automerge, ObjId)> {
    let mut doc = Automerge::new();
    let mut tx = doc.transaction();
    let (list, mut bodies) = (tx.put_object(ROOT, "notes", ObjType::List)?, Vec::new());
    for id in 0..notes {
        let note = tx.insert_object(&list, id, ObjType::Map)?;
        tx.put(&note, "id", id as u64)?;
        // As on the other side, a body is a plain string until somebody types into it.
        if id == 0 {
            bodies.push(tx.put_object(&note, "body", ObjType::Text)?);
            tx.splice_text(&bodies[0], 0, 0, BODY)?;
        } else {
            tx.put(&note, "body", BODY)?;
        }
    }
    tx.commit();
    (0..age).try_for_each(|edit| insert(&mut doc, &bodies[0], edit / 50 * 25))?;
    Ok((doc, bodies.remove(0)))
}

impl Pair for Devices {
    async fn open(notes: usize, age: usize) -> Outcome<Self> {
        let dir = tempfile::tempdir()?;
        let open = |name| {
            Repo::build_tokio().with_storage(TokioFilesystemStorage::new(dir.path().join(name))).load()
        };
        let repos = [open("0").await, open("1").await];
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let url = Url::parse(&format!("tcp://{}", listener.local_addr()?))?;
        let acceptor = repos[0].make_acceptor(url.clone())?;
        repos[1].dial_tcp(url, Default::default())?;
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        acceptor.accept_tokio_io(stream)?;
        repos[1].when_connected(repos[0].peer_id()).await?;
        let (doc, body) = document(notes, age)?;
        let first = repos[0].create(doc).await?;
        let second = repos[1].find(first.document_id().clone()).await?.ok_or("the document is not found")?;
        let docs = [first, second].map(|doc| (doc.clone(), doc.changes().map(drop).boxed_local()));
        Ok(Self { repos, docs, body, len: BODY.len() + age, _kept: (dir, acceptor) })
    }

    async fn key(&mut self, typists: usize, index: usize) -> Outcome<()> {
        for (doc, _) in &self.docs[..typists] {
            doc.with_document(|doc| insert(doc, &self.body, index))?;
        }
        self.len += typists;
        for (doc, changes) in &mut self.docs[2 - typists..] {
            while changes.next().await.is_some() && doc.with_document(|doc| doc.length(&self.body)) < self.len
            {
            }
        }
        Ok(())
    }

    async fn close(self) -> Outcome<()> {
        for repo in &self.repos {
            repo.stop().await;
        }
        Ok(())
    }
}
