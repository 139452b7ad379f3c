//! The memory that the node may use, from which the limits of its parts are derived.

use std::{path::Path, process::Command};

use rustix::process::{Resource, getrlimit};
use stead_config::ByteSize;

/// The memory of the machine or the process's cgroup, or `total` if that is set and lower, divided by the
/// number of nodes that share it. Less if `ulimit -v` limits it: that limit is for each process.
pub fn memory_limit(total: ByteSize, nodes: u32) -> u64 {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let cgroup = cgroup_limit(&groups, Path::new("/sys/fs/cgroup"));
    let machine = if cfg!(target_os = "macos") { macos_memory() } else { machine_memory() };
    let set = Some(total.0).filter(|bytes| *bytes > 0);
    let shared = [machine, cgroup, set].into_iter().flatten().min().unwrap_or(u64::MAX);
    let share = shared / u64::from(nodes.max(1));
    getrlimit(Resource::As).current.map_or(share, |limit| share.min(limit))
}

fn macos_memory() -> Option<u64> {
    let output = Command::new("/usr/sbin/sysctl").args(["-n", "hw.memsize"]).output().ok()?;
    String::from_utf8_lossy(&output.stdout).trim().parse().ok()
}

fn machine_memory() -> Option<u64> {
    let info = std::fs::read_to_string("/proc/meminfo").ok()?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1_024)
}

/// The lowest limit of the cgroups in `/proc/self/cgroup` and of the groups around them. Both
/// versions of cgroups are supported. In a container, the path may be missing; the container's own
/// limit is then at the mount point.
fn cgroup_limit(groups: &str, mount: &Path) -> Option<u64> {
    let limits = groups.lines().filter_map(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (controllers, group) = (fields.next()?, fields.next()?);
        let (mount, file) = if controllers.is_empty() {
            (mount.to_owned(), "memory.max")
        } else if controllers.split(',').any(|controller| controller == "memory") {
            (mount.join("memory"), "memory.limit_in_bytes")
        } else {
            return None;
        };
        let limit = |group: &Path| -> Option<u64> {
            let group = group.strip_prefix("/").unwrap_or(group);
            // Without a limit, the file contains "max".
            std::fs::read_to_string(mount.join(group).join(file)).ok()?.trim().parse().ok()
        };
        Path::new(group).ancestors().filter_map(limit).min()
    });
    limits.min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_limit_of_all_cgroups_applies() {
        let mount = tempfile::tempdir().expect("a directory");
        let write = |path: &str, text: &str| {
            let path = mount.path().join(path);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("directories");
            std::fs::write(path, text).expect("a file");
        };
        let limit = |groups: &str| cgroup_limit(groups, mount.path());
        assert_eq!(limit("0::/stead.slice/node\n"), None);
        write("stead.slice/node/memory.max", "max\n");
        assert_eq!(limit("0::/stead.slice/node\n"), None);
        write("stead.slice/memory.max", "3000\n");
        assert_eq!(limit("0::/stead.slice/node\n"), Some(3_000));
        write("memory/memory.limit_in_bytes", "2000\n");
        assert_eq!(limit("0::/stead.slice/node\n9:cpu,memory:/pod/missing\n"), Some(2_000));
        assert_eq!(limit("9:cpu:/\n"), None);
    }

    #[test]
    fn this_process_has_a_limit() {
        let machine = memory_limit(ByteSize(0), 1);
        assert!((1 << 26..u64::MAX).contains(&machine));
        assert!(memory_limit(ByteSize(0), 1_000) < machine, "nodes share the machine's memory");
        assert_eq!(memory_limit(ByteSize::mib(60), 3), 20 << 20);
        assert_eq!(memory_limit(ByteSize(u64::MAX), 1), machine, "a setting adds no memory");
    }
}
