//! A `stead node` process that tests start, stop and kill.

use std::{
    fs::File,
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use crate::{
    client::Client,
    network::{Network, command_in},
    process::{self, Process},
};

/// The time within which a node must become ready, or exit after SIGTERM.
const START_STOP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A node's listen addresses and network namespace.
#[derive(Debug, Clone)]
pub struct Endpoints {
    /// The ingress, where entities are called.
    pub ingress: SocketAddr,
    /// The admin API.
    pub admin: SocketAddr,
    /// The namespace that the process runs in; `None` for the namespace of the test.
    pub namespace: Option<String>,
}

impl Endpoints {
    /// Free ports on loopback.
    #[must_use]
    pub fn on_loopback() -> Self {
        Self { ingress: free_port(), admin: free_port(), namespace: None }
    }

    /// The default ports on a host of a test network.
    #[must_use]
    pub fn on_host(network: &Network, host: usize) -> Self {
        Self {
            ingress: network.socket(host, 8080),
            admin: network.socket(host, 8081),
            namespace: Some(network.namespace(host).to_owned()),
        }
    }

    fn command(&self, program: &Path) -> Command {
        match &self.namespace {
            Some(namespace) => command_in(namespace, program.as_os_str()),
            None => Command::new(program),
        }
    }
}

/// A node process. Dropping it kills the process.
pub struct Node {
    child: Child,
    /// The ingress, where entities are called.
    pub ingress: SocketAddr,
    /// The admin API.
    pub admin: SocketAddr,
    /// The log file.
    pub log: PathBuf,
    /// The client that the node's own methods use.
    pub client: Client,
}

/// The path of the `stead` program: `STEAD_BINARY`, or the program built beside the test.
///
/// # Panics
/// If there is none. `cargo build -p stead` builds it.
#[must_use]
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("STEAD_BINARY") {
        return path.into();
    }
    let test = std::env::current_exe().expect("the path of the test program");
    let profile = test.ancestors().nth(2).expect("tests are built into target/PROFILE/deps");
    let path = profile.join("stead");
    assert!(path.exists(), "no {}: build it with `cargo build -p stead`", path.display());
    path
}

/// The compile cache that all nodes of all tests share.
#[must_use]
pub fn compile_cache() -> PathBuf {
    binary().with_file_name("compiled")
}

/// Ports below Linux's ephemeral range (`ip_local_port_range` starts at 32,768), so that no
/// outgoing connection occupies them.
const PORTS: std::ops::Range<u16> = 10_000..32_000;

/// A free port on loopback. The process returns the same port again only after all others.
///
/// # Panics
/// If all ports are taken.
#[must_use]
pub fn free_port() -> SocketAddr {
    static NEXT: OnceLock<AtomicUsize> = OnceLock::new();
    // Concurrent test processes start at different ports.
    let next = NEXT.get_or_init(|| AtomicUsize::new(std::process::id() as usize * 97));
    let free = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed))
        .take(PORTS.len())
        .map(|nth| SocketAddr::from(([127, 0, 0, 1], PORTS.start + (nth % PORTS.len()) as u16)))
        .find(|address| TcpListener::bind(address).is_ok());
    free.expect("a free port on loopback")
}

impl Node {
    /// Starts a node on a data directory and waits until it is ready.
    ///
    /// # Panics
    /// As [`Self::wait_ready`].
    pub async fn start(data: &Path, settings: &[(&str, &str)]) -> Self {
        Self::spawn(data, settings).wait_ready().await
    }

    /// Starts a node without waiting for it.
    #[must_use]
    pub fn spawn(data: &Path, settings: &[(&str, &str)]) -> Self {
        Self::spawn_at(&Endpoints::on_loopback(), data, settings)
    }

    /// As [`Self::spawn`], with given endpoints. The setting `STEAD_BINARY` chooses another program.
    ///
    /// # Panics
    /// If the program is missing or can't be started.
    #[must_use]
    pub fn spawn_at(endpoints: &Endpoints, data: &Path, settings: &[(&str, &str)]) -> Self {
        let (ingress, admin) = (endpoints.ingress, endpoints.admin);
        let log = data.with_extension("log");
        let stdout = File::options().create(true).append(true).open(&log).expect("a log file");
        let stderr = stdout.try_clone().expect("a second handle");
        let program = settings
            .iter()
            .rfind(|(name, _)| *name == "STEAD_BINARY")
            .map_or_else(binary, |(_, path)| path.into());
        let child = endpoints
            .command(&program)
            .arg("node")
            .arg("--data")
            .arg(data)
            .arg("--ingress-listen")
            .arg(ingress.to_string())
            .arg("--admin-listen")
            .arg(admin.to_string())
            .env("STEAD_NODE_COMPILE_CACHE", compile_cache())
            .env("STEAD_CLUSTER_SECRET", crate::secret::SECRET)
            .env("STEAD_CLUSTER_BOOTSTRAP", "create")
            .env("STEAD_INGRESS_FAILURE_DETAILS", "true")
            .env("STEAD_LOG_FILTER", "info,stead::guest=debug")
            .envs(settings.iter().copied())
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(stderr)
            .spawn()
            .expect("the node starts");
        Self { child, ingress, admin, log, client: Client::default() }
    }

    /// Waits until the node is ready.
    ///
    /// # Panics
    /// If the process exits, or isn't ready within a minute. The message has the end of
    /// the node's log.
    pub async fn wait_ready(mut self) -> Self {
        let client = Client::new(Duration::from_secs(5));
        let deadline = Instant::now() + START_STOP_TIMEOUT;
        loop {
            if let Ok(response) = client.get(self.admin, "/readyz").await
                && response.status == 200
            {
                return self;
            }
            if let Some(status) = self.exit_status() {
                panic!("the node exited before it was ready: {status}\n{}", self.log_tail());
            }
            assert!(
                Instant::now() < deadline,
                "not ready within {START_STOP_TIMEOUT:?}\n{}",
                self.log_tail()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// The process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The processes that compile components and run queries.
    #[must_use]
    pub fn children(&self) -> Vec<Process> {
        Process::all().filter(|process| process.parent == self.pid()).collect()
    }

    /// The resident memory of the process and its children. The program's code counts once.
    ///
    /// # Panics
    /// If the process has ended.
    #[must_use]
    pub fn resident_bytes(&self) -> f64 {
        let children = self.children().into_iter();
        let children = children.filter_map(|child| process::memory_bytes(child.pid, "RssAnon"));
        process::memory_bytes(self.pid(), "VmRSS").expect("a running process")
            + children.sum::<f64>()
    }

    /// Sends a signal to the process: `STOP`, `CONT`, `TERM`.
    ///
    /// # Panics
    /// If the signal can't be sent.
    pub fn signal(&self, signal: &str) {
        process::signal(self.pid(), signal);
    }

    /// Stops the node with SIGTERM and waits until it exits.
    ///
    /// # Panics
    /// As [`Self::wait_exit`].
    pub fn stop(&mut self) -> ExitStatus {
        self.signal("TERM");
        self.wait_exit()
    }

    /// The exit status; `None` while the process runs.
    ///
    /// # Panics
    /// If the system can't say.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the status of a child process")
    }

    /// Waits until the process exits.
    ///
    /// # Panics
    /// If it still runs after a minute.
    pub fn wait_exit(&mut self) -> ExitStatus {
        let deadline = Instant::now() + START_STOP_TIMEOUT;
        loop {
            if let Some(status) = self.exit_status() {
                return status;
            }
            assert!(
                Instant::now() < deadline,
                "still running after {START_STOP_TIMEOUT:?}\n{}",
                self.log_tail()
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// The node's whole log.
    #[must_use]
    pub fn log_text(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// The last 40 lines of the node's log.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let log = self.log_text();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
