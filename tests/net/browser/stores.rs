//! The forms for disks and buckets.

use cs_proto::api::Access;

use super::{audit, escape, go, link, open, secret};
use crate::lab::{Lab, arrives};

#[test]
fn a_disk_is_added_and_gives_the_files_back() {
    let lab = Lab::new();
    let ([device, spare], disk) = (["a", "spare"].map(|name| lab.setup(name)), lab.folder("usb", &[]));
    let node = device.up().unwrap();
    node.share(&lab.folder("notes", &[("plan.txt", "text")]), Access::Write).unwrap();
    let Some(mut page) = open(&lab, &device) else { return };
    go(&mut page, "//nav//a[.='Backup']", "Backup");
    page.press("//summary[.='Add a disk']");
    page.press("//summary[contains(., 'S3 bucket')]");
    audit(&mut page);
    page.fill("A folder on the disk", disk.join("backup").to_str().unwrap());
    page.key("Enter");
    page.shows("is on the same disk");
    escape(&mut page);
    page.press("//button[.='Make a recovery key']");
    let key = secret(&mut page);
    escape(&mut page);
    page.shows("Also on the keepers.");

    // Only a command that has got the credentials comes as far as this refusal.
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    page.fill("Bucket", "s3://bucket");
    page.fill("Endpoint (empty for Amazon S3)", &format!("http://{}", server.local_addr().unwrap()));
    page.fill("Access key ID", "key");
    page.fill("Secret access key", "secret");
    page.key("Enter");
    page.shows("the endpoint uses plain HTTP");

    node.stop().unwrap();
    let _spare = spare.up().unwrap();
    page.visit(&link(&lab, &spare));
    go(&mut page, "//a[.='Recover from a backup']", "Recover from a backup");
    page.fill("Recovery key", &key);
    page.fill("Put the files into this folder", "~/back");
    page.press("//summary[.='From a disk or a bucket']");
    page.fill("Its folder, or s3://bucket/prefix", disk.to_str().unwrap());
    page.key("Enter");
    arrives(&lab.path("home/back/plan.txt"), "text");
}
