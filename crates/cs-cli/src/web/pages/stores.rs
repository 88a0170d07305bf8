//! The forms for disks and buckets.

use cs_proto::api::{Call, Credentials, Response, Space};
use maud::{Html, html};

use crate::commands::args::Command;
use crate::text::words::safe;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::widgets::{button, choice, folder_field};

pub(super) async fn card(node: &Shared, spaces: &[Space]) -> Html {
    let managed = spaces.iter().filter(|it| it.access == "manage").map(|it| (&*it.id, &*it.name));
    let folders = Vec::from_iter([("", "all, or those that it has already")].into_iter().chain(managed));
    let attach = Form::command("attach --no-wait");
    let stores = match node.line().call(Call::Stores).await {
        Ok(Response::Stores { stores }) => stores,
        _ => Vec::new(),
    };
    html! {
        section.card {
            h2 { "A disk or a bucket" }
            p { "It keeps all your folders, encrypted. A disk is used whenever it is plugged in." }
            @for store in stores.iter().filter(|it| !it.is_agreed && it.has_credentials) {
                @let agree = attach.clone().with("--space", &*store.space).with("1", &*store.place.address);
                p {
                    "A manager has added " (safe(&store.place.address)) " at "
                    (safe(store.place.endpoint.as_deref().unwrap_or("Amazon S3"))) ". "
                    (button("Use it on this device", &agree))
                }
            }
            details {
                summary { "Add a disk" }
                form.fields data-request=(attach) {
                    (folder_field("A folder on the disk", "1", ""))
                    div { button { "Add disk" } }
                }
            }
            details {
                summary { "Add an S3 bucket, or change its credentials" }
                form.fields data-request=(attach) {
                    label { "Bucket" input name="1" placeholder="s3://bucket/prefix" required; }
                    (bucket_fields())
                    label { "Folders to keep" (choice("--space", &folders, "")) }
                    label {
                        "Lock it against deletion"
                        (choice("--hold", &[("", "no change"), ("14d", "14 days"), ("90d", "90 days")], ""))
                    }
                    div { button { "Add bucket" } }
                }
            }
        }
    }
}

/// Returns the fields by which a recovery names a store.
pub(super) fn source_fields() -> Html {
    html! {
        details {
            summary { "From a disk or a bucket" }
            div.fields {
                label { "Its folder, or s3://bucket/prefix" input name="--from" spellcheck="false"; }
                (bucket_fields())
            }
        }
    }
}

fn bucket_fields() -> Html {
    html! {
        label { "Endpoint (empty for Amazon S3)" input name="--endpoint" spellcheck="false"; }
        label { "Access key ID" input name="access-key" autocomplete="off" spellcheck="false"; }
        label { "Secret access key" input type="password" name="secret-key" autocomplete="off"; }
        label.choice {
            input type="checkbox" name="flag-http" value="--plain-http";
            span { "Allow plain HTTP, in a network that I trust" }
        }
    }
}

/// Gives a command the credentials of its form, for which no command line has a place.
pub(in crate::web) fn with_credentials(mut command: Command, form: &Form) -> Command {
    let [key, secret] = ["access-key", "secret-key"].map(|field| form.text(field).trim());
    let entered = (!key.is_empty()).then(|| Credentials::new(key, secret));
    match &mut command {
        Command::Attach(attach) => attach.store.bucket.entered = entered,
        Command::Recover(recover) => recover.bucket.entered = entered,
        _ => {}
    }
    command
}
