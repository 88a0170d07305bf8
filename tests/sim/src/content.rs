//! Reads a version of a file by the calls that `cosync cat` makes.

use cs_folder::wire::decode_list;
use cs_proto::api::{Call, Layout, Reply, Request, Response, VersionQuery};
use cs_proto::build;
use data_encoding::BASE64;

use crate::{Violation, World};

impl World {
    /// Returns the bytes of a version in the log. `None` if the node cannot get them.
    pub(crate) fn cat(
        &mut self,
        node: usize,
        space: &str,
        path: &str,
        version: &str,
    ) -> Result<Option<Vec<u8>>, Violation> {
        let space = Some(space.to_owned());
        let query =
            build!(VersionQuery { space: space.clone(), path: path.into(), version: Some(version.into()) });
        match self.call(node, Call::Version(query))? {
            Ok(Response::Stored(entry)) => self.read_layout(node, &space, &entry.layout),
            _ => Ok(None),
        }
    }

    pub(crate) fn read_layout(
        &mut self,
        node: usize,
        space: &Option<String>,
        layout: &Layout,
    ) -> Result<Option<Vec<u8>>, Violation> {
        let mut bytes = Vec::new();
        for chunk in &layout.chunks {
            let request = Request::Chunk {
                space: space.clone(),
                version: layout.version.clone(),
                chunk: chunk.clone(),
            };
            let Ok(Reply::Chunk { base64 }) = self.ask(node, request)? else { return Ok(None) };
            bytes.extend(BASE64.decode(base64.as_bytes()).expect("a node writes Base64"));
        }
        if !layout.is_list {
            return Ok(Some(bytes));
        }
        let mut listed = build!(Layout { version: layout.version.clone() });
        for chunk in decode_list(&bytes, layout.size).expect("the list fits its file") {
            let mut encoded = Vec::new();
            chunk.encode(&mut encoded);
            listed.chunks.push(BASE64.encode(&encoded));
        }
        self.read_layout(node, space, &listed)
    }
}
