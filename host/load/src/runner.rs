//! Runs a load test: clients on a few threads.

use std::{
    cell::RefCell,
    io,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use rustix::time::{ClockId, clock_gettime};
use tokio::task::LocalSet;

use crate::{
    Plan,
    client::Client,
    leader_cache::LeaderCache,
    report::{Counters, LoadReport},
};

/// The delay after a failed request, so that an unreachable server is not flooded.
const RETRY_DELAY: Duration = Duration::from_millis(10);
/// How long clients may wait for their last responses after the measured time.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a client that waits for its next request checks whether the test has ended.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How the entity of a request is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EntitySelection {
    /// At random, until the time is over.
    Random,
    /// Each entity once, in order.
    EachOnce,
}

/// What [`run`] reports while it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The time since the start, about ten times per second.
    Elapsed(Duration),
    /// The measured time begins when the callback returns. Clients are sending already.
    Begin,
    /// The measured time has ended. Clients continue until the callback returns.
    End,
}

/// State that all threads share.
struct Shared {
    plan: Plan,
    selection: EntitySelection,
    started: Instant,
    /// The number of the next request.
    next: AtomicU64,
    /// Whether requests are counted: only in the measured time.
    measuring: AtomicBool,
    /// Whether clients stop sending.
    stopping: AtomicBool,
}

impl Shared {
    fn new(plan: Plan, selection: EntitySelection, measuring: bool) -> Arc<Self> {
        Arc::new(Self {
            plan,
            selection,
            started: Instant::now(),
            next: AtomicU64::new(0),
            measuring: AtomicBool::new(measuring),
            stopping: AtomicBool::new(false),
        })
    }

    /// Waits until a request is due, and returns that time. `None` if the test ends before.
    ///
    /// Latencies count from this time. Otherwise a server that stalls would delay the requests that show the stall
    /// (coordinated omission).
    async fn wait_until_due(&self, number: u64) -> Option<Instant> {
        let Some(rate) = self.plan.rate else { return Some(Instant::now()) };
        let due = self.started + Duration::from_secs(number) / rate.get();
        while let Some(left) = due.checked_duration_since(Instant::now()) {
            tokio::time::sleep(left.min(STOP_CHECK_INTERVAL)).await;
            if self.stopping.load(Ordering::Relaxed) {
                return None;
            }
        }
        Some(due)
    }

    /// The entity for a request, or `None` if there are no more requests.
    fn entity(&self, number: u64) -> Option<u64> {
        match self.selection {
            EntitySelection::Random => Some(rand::random_range(..self.plan.entities.max(1))),
            EntitySelection::EachOnce => (number < self.plan.entities).then_some(number),
        }
    }
}

/// Runs a load test and blocks until it ends.
///
/// # Errors
/// If the server can't be reached.
pub fn run(plan: Plan, mut on_progress: impl FnMut(Progress)) -> io::Result<LoadReport> {
    let (warmup, duration) = (plan.warmup, plan.duration);
    let shared = Shared::new(plan, EntitySelection::Random, false);
    let workers = start(&shared)?;
    wait(warmup, Duration::ZERO, &mut on_progress);
    on_progress(Progress::Begin);
    let (started, cpu_time) = (Instant::now(), process_cpu_time());
    shared.measuring.store(true, Ordering::Relaxed);
    wait(duration, warmup, &mut on_progress);
    shared.measuring.store(false, Ordering::Relaxed);
    let (elapsed, cpu_time) = (started.elapsed(), process_cpu_time().saturating_sub(cpu_time));
    on_progress(Progress::End);
    shared.stopping.store(true, Ordering::Relaxed);
    Ok(finish(workers)?.into_report(elapsed, cpu_time))
}

/// Sends the plan's operation to each entity once, and blocks until all have responded.
///
/// # Errors
/// If the server can't be reached.
pub fn run_once_per_entity(plan: Plan) -> io::Result<LoadReport> {
    let shared = Shared::new(Plan { rate: None, ..plan }, EntitySelection::EachOnce, true);
    let (started, cpu_time) = (Instant::now(), process_cpu_time());
    let counters = finish(start(&shared)?)?;
    let cpu_time = process_cpu_time().saturating_sub(cpu_time);
    Ok(counters.into_report(started.elapsed(), cpu_time))
}

type Worker = std::thread::JoinHandle<io::Result<Counters>>;

fn start(shared: &Arc<Shared>) -> io::Result<Vec<Worker>> {
    // Report an unreachable server once, instead of counting failed requests.
    drop(std::net::TcpStream::connect_timeout(
        &shared.plan.target.address,
        Duration::from_secs(5),
    )?);
    let threads = shared.plan.threads.max(1);
    (0..threads)
        .map(|index| {
            let shared = Arc::clone(shared);
            let clients = clients_of_thread(shared.plan.clients, threads, index);
            std::thread::Builder::new()
                .name(format!("load-{index}"))
                .spawn(move || work(&shared, clients))
        })
        .collect()
}

/// Waits for all threads and adds up their counters.
fn finish(workers: Vec<Worker>) -> io::Result<Counters> {
    let mut total = Counters::new();
    for worker in workers {
        match worker.join() {
            Ok(counters) => total.add(counters?),
            Err(_) => return Err(io::Error::other("a thread of the load generator panicked")),
        }
    }
    Ok(total)
}

/// Waits for `duration` and reports progress. `elapsed_before` is added to the elapsed time.
fn wait(duration: Duration, elapsed_before: Duration, on_progress: &mut impl FnMut(Progress)) {
    let started = Instant::now();
    while let Some(left) = duration.checked_sub(started.elapsed()).filter(|left| !left.is_zero()) {
        on_progress(Progress::Elapsed(elapsed_before + duration.saturating_sub(left)));
        std::thread::sleep(left.min(Duration::from_millis(100)));
    }
}

/// How many of all clients run on the thread with this index.
fn clients_of_thread(count: usize, threads: usize, index: usize) -> usize {
    count / threads + usize::from(index < count % threads)
}

/// Runs the clients of one thread.
fn work(shared: &Arc<Shared>, clients: usize) -> io::Result<Counters> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let local = LocalSet::new();
    let counters = Rc::new(RefCell::new(Counters::new()));
    let leaders = Rc::new(RefCell::new(LeaderCache::default()));
    for _ in 0..clients {
        let (shared, counters, leaders) =
            (Arc::clone(shared), Rc::clone(&counters), Rc::clone(&leaders));
        local.spawn_local(async move { run_client(&shared, &counters, &leaders).await });
    }
    runtime.block_on(async {
        // Don't wait forever for a server that never responds.
        let timeout = async {
            while !shared.stopping.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            tokio::time::sleep(DRAIN_TIMEOUT).await;
        };
        tokio::select! {
            () = local => {}
            () = timeout => {}
        }
    });
    drop(runtime);
    let counters = std::mem::replace(&mut *counters.borrow_mut(), Counters::new());
    Ok(counters)
}

/// Runs one client: sends a request, waits for its response, and repeats.
async fn run_client(shared: &Shared, counters: &RefCell<Counters>, leaders: &RefCell<LeaderCache>) {
    let mut client = Client::new(&shared.plan, leaders);
    while !shared.stopping.load(Ordering::Relaxed) {
        let number = shared.next.fetch_add(1, Ordering::Relaxed);
        let Some(entity) = shared.entity(number) else { return };
        let Some(due) = shared.wait_until_due(number).await else { return };
        let counted = shared.measuring.load(Ordering::Relaxed);
        let result = client.send(number, entity).await;
        let failed = result.is_err();
        // A response after the measured time would distort the throughput.
        if counted && shared.measuring.load(Ordering::Relaxed) {
            counters.borrow_mut().record(result, due.elapsed());
        }
        if failed {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// The processor time that all threads of this process have used.
fn process_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EchoServer, Operation, Target, Template};

    #[test]
    fn clients_are_spread_evenly_over_threads() {
        let shares: Vec<usize> = (0..3).map(|index| clients_of_thread(8, 3, index)).collect();
        assert_eq!(shares, [3, 3, 2]);
    }

    fn plan(address: std::net::SocketAddr, path: &str) -> Plan {
        Plan {
            target: Target { address, authority: address.to_string() },
            operation: Operation {
                path: (path.into(), String::new()),
                method: "POST",
                body: Some(Template::new("{\"n\":{{number}}}")),
                content_type: "application/json".into(),
                header: None,
            },
            clients: 8,
            rate: None,
            threads: 2,
            entities: 10,
            duration: Duration::from_millis(300),
            warmup: Duration::from_millis(50),
            use_leaders: true,
        }
    }

    #[test]
    fn run_counts_successes_and_their_latencies() {
        let server = EchoServer::start_thread();
        let report = run(plan(server.address(), "/echo/"), |_| ()).expect("run");
        assert!(report.succeeded > 100, "{report:?}");
        assert_eq!(report.failed(), 0, "{report:?}");
        assert!(report.latencies.p50_us >= 1 && report.latencies.p50_us <= report.latencies.max_us);
        assert!(report.elapsed >= Duration::from_millis(300));
        assert!(report.cpu_us_per_request().is_some_and(|time| time > 0.0), "{report:?}");
    }

    #[test]
    fn rate_limits_the_requests() {
        let (server, started) = (EchoServer::start_thread(), Instant::now());
        let plan = Plan { rate: 100.try_into().ok(), ..plan(server.address(), "/echo/") };
        let report = run(plan, |_| ()).expect("run");
        let due = started.elapsed().as_millis() / 10 + 1;
        assert!((1..=due).contains(&report.succeeded.into()), "{report:?}");
    }

    #[test]
    fn latency_includes_the_time_that_a_request_is_overdue() {
        let server = EchoServer::start_thread();
        let plan = Plan { rate: u32::MAX.try_into().ok(), ..plan(server.address(), "/echo/") };
        let warmup = plan.warmup;
        let report = run(plan, |_| ()).expect("run");
        assert!(Duration::from_micros(report.latencies.p50_us) > warmup / 2, "{report:?}");
    }

    #[test]
    fn run_reports_begin_and_end_of_the_measured_time() {
        let server = EchoServer::start_thread();
        let mut reported = Vec::new();
        let report = run(plan(server.address(), "/echo/"), |progress| {
            if !matches!(progress, Progress::Elapsed(_)) {
                reported.push(progress);
            }
        });
        assert!(report.is_ok(), "{report:?}");
        assert_eq!(reported, [Progress::Begin, Progress::End]);
    }

    #[test]
    fn run_once_per_entity_calls_each_entity_once() {
        let server = EchoServer::start_thread();
        let report = run_once_per_entity(plan(server.address(), "/echo/")).expect("run");
        assert_eq!((report.succeeded, report.failed()), (10, 0), "{report:?}");
    }

    #[test]
    fn error_responses_are_counted_by_status() {
        let server = EchoServer::start_thread();
        let report = run(plan(server.address(), "/nowhere/"), |_| ()).expect("run");
        assert_eq!(report.succeeded, 0);
        assert!(report.by_status.get(&404).is_some_and(|count| *count > 0), "{report:?}");
    }

    #[test]
    fn unreachable_server_is_an_error() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("bound");
        let address = listener.local_addr().expect("an address");
        drop(listener);
        assert!(run(plan(address, "/"), |_| ()).is_err());
    }
}
