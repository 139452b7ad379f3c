//! The operations on a directory or on S3 that the sink needs, with errors for operators.

use std::{io, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::{Error as StoreError, ObjectStore, ObjectStoreExt as _, PutMode, path::Path};
use stead_storage::Location;

use super::manifest::{CommitNumber, DATA, MANIFESTS, STAGING};
use crate::error::{Error, Result};

/// How long a request is repeated. The runner then names the cause, and opens the sink again.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// The objects at the sink's location.
pub struct Storage {
    /// The location, as the user wrote it.
    pub name: String,
    pub location: Location,
    store: Box<dyn ObjectStore>,
}

impl Storage {
    /// Creates a missing directory.
    pub fn open(name: &str) -> Result<Self> {
        let invalid = |error| Error::config(format!("can't open {name}: {error}"));
        let location: Location = name.parse().map_err(invalid)?;
        let store = location.open(RETRY_TIMEOUT).map_err(invalid)?;
        Ok(Self { name: name.into(), location, store })
    }

    /// Changes nothing. Returns `None` for a missing directory.
    pub fn open_existing(name: &str) -> Result<Option<Self>> {
        let is_missing = matches!(name.parse(), Ok(Location::Directory(path)) if path.try_exists().is_ok_and(|exists| !exists));
        (!is_missing).then(|| Self::open(name)).transpose()
    }

    pub async fn exists(&self, path: &Path) -> Result<bool> {
        Ok(self.found("read", self.store.head(path).await)?.is_some())
    }

    pub async fn get(&self, path: &Path) -> Result<Option<Bytes>> {
        self.found("read", async { self.store.get(path).await?.bytes().await }.await)
    }

    pub async fn put(&self, path: &Path, contents: Bytes) -> Result<()> {
        let result = self.store.put(path, contents.into()).await;
        result.map(drop).map_err(|error| self.error("write to", &error))
    }

    /// Writes an object unless it exists. Returns whether the storage accepted the write.
    pub async fn create(&self, path: &Path, contents: Bytes) -> Result<bool> {
        match self.store.put_opts(path, contents.into(), PutMode::Create.into()).await {
            Ok(_) => Ok(true),
            Err(StoreError::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(self.error("write to", &error)),
        }
    }

    /// Returns whether `from` existed. S3 copies and then deletes.
    pub async fn rename(&self, from: &Path, to: &Path) -> Result<bool> {
        Ok(self.found("move a file in", self.store.rename(from, to).await)?.is_some())
    }

    pub async fn delete(&self, path: &Path) -> Result<()> {
        self.found("delete a file in", self.store.delete(path).await).map(drop)
    }

    /// Whether any file is published.
    pub async fn has_data(&self) -> Result<bool> {
        let first = self.store.list(Some(&DATA.into())).try_next().await;
        Ok(first.map_err(|error| self.error("list", &error))?.is_some())
    }

    /// The highest number of a manifest, or 0.
    pub async fn newest_commit(&self) -> Result<CommitNumber> {
        // Without the search, S3 would list all manifests, 1,000 with each request. The search alone could stop
        // at a gap, if someone has deleted old manifests.
        let known = self.search_commit().await?;
        let later = self.store.list_with_offset(Some(&MANIFESTS.into()), &known.manifest_path());
        let newest = later.try_fold(known, async |newest, object| {
            let number = object.location.filename().and_then(CommitNumber::of_manifest);
            Ok(newest.max(number.unwrap_or_default()))
        });
        newest.await.map_err(|error| self.error("list", &error))
    }

    /// Finds a manifest without a successor, by doubling and then halving the step.
    async fn search_commit(&self) -> Result<CommitNumber> {
        let (mut found, mut step, mut is_bounded) = (0_u64, 1_u64, false);
        while let Some(candidate) = found.checked_add(step).filter(|_| step > 0) {
            if self.exists(&CommitNumber(candidate).manifest_path()).await? {
                found = candidate;
            } else {
                is_bounded = true;
            }
            step = if is_bounded { step / 2 } else { step.saturating_mul(2) };
        }
        Ok(CommitNumber(found))
    }

    /// Deletes the staged files of commits up to a number.
    pub async fn delete_staged(&self, through: CommitNumber) -> Result<()> {
        let is_obsolete =
            move |name: &str| CommitNumber::of_staged_file(name).is_some_and(|n| n <= through);
        if let Location::Directory(directory) = &self.location {
            // `object_store` doesn't list the temporary file of an interrupted write.
            return delete_files(&directory.join(STAGING), is_obsolete).await.map_err(|error| {
                Error::transient(format!("can't delete a file in {}/{STAGING}: {error}", self.name))
            });
        }
        let mut staged = self.store.list(Some(&STAGING.into()));
        while let Some(object) = staged.next().await {
            let path = object.map_err(|error| self.error("list", &error))?.location;
            if path.filename().is_some_and(is_obsolete) {
                self.delete(&path).await?;
            }
        }
        Ok(())
    }

    fn found<T>(&self, action: &str, result: Result<T, StoreError>) -> Result<Option<T>> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(StoreError::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.error(action, &error)),
        }
    }

    fn error(&self, action: &str, error: &StoreError) -> Error {
        let text = error.to_string();
        let message = format!("can't {action} {}: {}", self.name, without_response_body(&text));
        let is_refused = matches!(
            error,
            StoreError::PermissionDenied { .. } | StoreError::Unauthenticated { .. }
        );
        match (xml_element(&text, "Code"), error) {
            (Some("NoSuchBucket"), _) => Error::not_found(message).hint("create the bucket"),
            // A frozen instance wakes up with an old signature.
            (Some("RequestTimeTooSkewed"), _) => Error::transient(message),
            (code, _) if is_refused || code.is_some_and(is_refusal) => Error::unauthorized(message)
                .hint("check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION")
                .hint("the sink must list the bucket, and get, put and delete objects"),
            (_, StoreError::NotImplemented { .. } | StoreError::NotSupported { .. }) => {
                Error::config(message).hint("the sink needs conditional writes")
            }
            _ => Error::transient(message),
        }
    }
}

/// `object_store` doesn't classify the errors of listings.
fn is_refusal(code: &str) -> bool {
    matches!(code, "AccessDenied" | "InvalidAccessKeyId" | "SignatureDoesNotMatch")
}

/// Keeps only the code and the message of S3's response. Other elements can repeat the request's session token.
fn without_response_body(text: &str) -> String {
    let head = text.split_once('<').map_or(text, |(head, _)| head);
    let details = ["Code", "Message"].into_iter().filter_map(|name| xml_element(text, name));
    [head.trim_end_matches([' ', ':'])].into_iter().chain(details).collect::<Vec<_>>().join(": ")
}

fn xml_element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

async fn delete_files(
    directory: &std::path::Path,
    is_obsolete: impl Fn(&str) -> bool,
) -> io::Result<()> {
    let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let mut entries = match tokio::fs::read_dir(directory).await {
        Err(error) if is_gone(&error) => return Ok(()),
        entries => entries?,
    };
    while let Some(entry) = entries.next_entry().await? {
        if entry.file_name().to_str().is_some_and(&is_obsolete) {
            let result = tokio::fs::remove_file(entry.path()).await;
            result.or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) })?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn search_finds_the_newest_of_any_number() {
        let directory = tempfile::tempdir().unwrap();
        let storage = Storage::open(directory.path().to_str().unwrap()).unwrap();
        std::fs::create_dir(directory.path().join(MANIFESTS)).unwrap();
        for number in (0..70).map(CommitNumber) {
            assert_eq!(storage.search_commit().await.unwrap(), number);
            let next = directory.path().join(number.next().manifest_path().as_ref());
            std::fs::write(next, "").unwrap();
        }
    }

    #[test]
    fn errors_leave_out_the_session_token() {
        let text = "400 Bad Request: <?xml version=\"1.0\"?><Error><Code>ExpiredToken</Code>\
                    <Message>The token has expired.</Message><Token-0>secret</Token-0></Error>";
        let expected = "400 Bad Request: ExpiredToken: The token has expired.";
        assert_eq!(without_response_body(text), expected);
    }
}
