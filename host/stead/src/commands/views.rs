//! `stead views`: lists the views, or deletes one. `stead deploy` creates them.

use std::{path::Path, time::Duration};

use http::{HeaderValue, Method};
use serde::Deserialize;
use stead_api::{ViewState, ViewStatus};
use stead_client::Request;
use stead_model::{SequenceNumber, ViewName};
use stead_terminal::{
    CliError, Screen, Table, escape_controls, format_count, spinner,
    text_file::{invisible_mistake, read_text},
};
use tokio::time::Instant;

use crate::client_flags::{ClientFlags, Session};

/// Bounds memory; the node's own limit is lower.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// How long a deployment waits until the view is built.
const BUILD_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// List the views, or delete one.
///
/// `stead deploy FILE.sql` creates a view, or replaces it.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Delete the view with this name
    #[arg(long, value_name = "NAME")]
    delete: Option<ViewName>,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(Deserialize)]
struct ViewList {
    views: Vec<ViewStatus>,
}

/// The response to a deployment.
#[derive(Deserialize)]
struct Deployed {
    version: SequenceNumber,
}

/// Lists the views, or deletes one.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    if let Some(name) = &args.delete {
        let action = format!("deleting the view {name}");
        session.admin.send(&action, Request::new(Method::DELETE, path(name))).await?;
        if screen.json {
            return screen.json(&serde_json::json!({ "deleted": name }));
        }
        screen.success(format_args!("the view {name} is deleted"));
        return Ok(());
    }
    let Some(ViewList { views }) =
        session.fetch_or_print("listing the views", "/views".into()).await?
    else {
        return Ok(());
    };
    if views.is_empty() {
        screen.detail("there are no views; `stead deploy FILE.sql` creates one");
        return Ok(());
    }
    let mut table =
        Table::new(["view", "state", "events", "ignored entities", "queries", "problem"]);
    for view in &views {
        table.add_row([
            view.name.to_string(),
            match (view.state, view.next_version) {
                (ViewState::Building, _) => "building".into(),
                (ViewState::Ready, None) if view.problem.is_some() => "incomplete".into(),
                (ViewState::Ready, None) => "ready".into(),
                (ViewState::Ready, Some(_)) => "ready; a new version is being built".into(),
            },
            format_count(view.events),
            format_count(view.failed_entities),
            escape_controls(&view.queries.join(", ")),
            escape_controls(view.problem.as_deref().unwrap_or_default()),
        ]);
    }
    screen.table(&table)?;
    views.iter().for_each(|view| warn(view, screen));
    Ok(())
}

fn warn(view: &ViewStatus, screen: &Screen) {
    for warning in &view.warnings {
        screen.warning(format_args!("the view {}: {}", view.name, escape_controls(warning)));
    }
}

/// Creates or replaces the view that a file defines. It has the file's name.
pub async fn deploy(file: &Path, session: &Session) -> Result<(), CliError> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let name = ViewName::new(&name).map_err(|error| {
        CliError::usage(format!("{}: {error}", file.display())).hint("rename the file")
    })?;
    let sql = read_text(file, FILE_BYTES_MAX).map_err(|error| CliError::failed(error.message))?;
    let action = format!("deploying the view {name} from {}", file.display());
    let request = Request::new(Method::PUT, path(&name))
        .body(HeaderValue::from_static("application/sql"), sql.clone());
    let response = session.admin.send(&action, request).await.map_err(|mut error| {
        let line = error.problem.as_ref().and_then(|problem| problem.get("line")?.as_u64());
        let cause = line.and_then(|line| invisible_mistake(&sql, usize::try_from(line).ok()?));
        error.hints.extend(cause.map(Into::into));
        error
    })?;
    let Deployed { version } = response.json(&action)?;
    let screen = &session.screen;
    let status = wait_until_built(&name, version, session).await?;
    if screen.json {
        return screen.json(&serde_json::json!({ "deployed": status }));
    }
    let events = format_count(status.events);
    if status.state == ViewState::Building || status.version < version {
        screen.line(format_args!(
            "deployed the view {name}; it is still being built: `stead views` shows when it is ready"
        ))?;
    } else {
        screen.line(format_args!("deployed the view {name}; it has read {events} events"))?;
    }
    if let Some(problem) = &status.problem {
        screen.warning(escape_controls(problem));
    }
    warn(&status, screen);
    if let Some(query) = status.queries.first() {
        let ingress = session.ingress_url().await;
        screen.line(format_args!("try: curl '{ingress}/views/{name}/{query}'"))?;
    }
    Ok(())
}

async fn wait_until_built(
    name: &ViewName,
    version: SequenceNumber,
    session: &Session,
) -> Result<ViewStatus, CliError> {
    let progress = spinner(&session.screen, "building the view");
    let deadline = Instant::now() + BUILD_TIMEOUT;
    loop {
        let action = "reading the state of the view";
        let response = session.admin.send(action, Request::get("/views")).await?;
        let ViewList { views } = response.json(action)?;
        let view = views.into_iter().find(|view| view.name == *name);
        if let Some(view) = view {
            let is_built = view.state == ViewState::Ready && view.version >= version;
            if is_built || Instant::now() >= deadline {
                return Ok(view);
            }
            progress.set_message(format!("{} events", format_count(view.events)));
        } else if Instant::now() >= deadline {
            return Err(CliError::failed(format!(
                "the node did not begin to build the view {name}"
            ))
            .hint("the node's log has the reason"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The path of a view on the admin API.
pub fn path(name: &ViewName) -> String {
    format!("/views/{name}")
}
