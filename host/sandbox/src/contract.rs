//! The names and versions of the interfaces that a component must export and may import.

/// The contract's package.
const PACKAGE: &str = "stead:entity";
/// The contract's version that this host supports.
const VERSION: &str = "0.1.0";
/// Package and version, for error messages.
pub(crate) const CONTRACT: &str = "stead:entity@0.1.0";
/// The full name of the interface with the host's functions.
pub(crate) const HOST_INTERFACE: &str = "stead:entity/host@0.1.0";
/// The function of that interface that reads collections. Nodes without collections lack it.
pub(crate) const READ_COLLECTION: &str = "read-collection";
/// The contract's interfaces that a component may import.
const IMPORTS: [&str; 2] = ["host", "types"];
/// The contract's interface that a component must export.
const EXPORT: &str = "guest";
/// The supported interfaces of WASI 0.2; see `wasi/mod.rs`.
const WASI: [&str; 27] = [
    "wasi:cli/environment",
    "wasi:cli/exit",
    "wasi:cli/stderr",
    "wasi:cli/stdin",
    "wasi:cli/stdout",
    "wasi:cli/terminal-input",
    "wasi:cli/terminal-output",
    "wasi:cli/terminal-stderr",
    "wasi:cli/terminal-stdin",
    "wasi:cli/terminal-stdout",
    "wasi:clocks/monotonic-clock",
    "wasi:clocks/wall-clock",
    "wasi:filesystem/preopens",
    "wasi:filesystem/types",
    "wasi:io/error",
    "wasi:io/poll",
    "wasi:io/streams",
    "wasi:random/insecure",
    "wasi:random/insecure-seed",
    "wasi:random/random",
    "wasi:sockets/instance-network",
    "wasi:sockets/ip-name-lookup",
    "wasi:sockets/network",
    "wasi:sockets/tcp",
    "wasi:sockets/tcp-create-socket",
    "wasi:sockets/udp",
    "wasi:sockets/udp-create-socket",
];

/// The name of an import or export: `package/interface@version`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Name<'a> {
    package: &'a str,
    interface: &'a str,
    version: &'a str,
}

impl<'a> Name<'a> {
    fn parse(name: &'a str) -> Self {
        let (path, version) = name.split_once('@').unwrap_or((name, ""));
        let (package, interface) = path.split_once('/').unwrap_or((path, ""));
        Self { package, interface, version }
    }

    fn is_contract(&self) -> bool {
        self.package == PACKAGE
    }
}

/// Whether this host supports an export or import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compatibility {
    /// The host supports the interface.
    Supported,
    /// The interface belongs to another version of the contract.
    OtherVersion,
    /// The host doesn't know the interface.
    Unknown,
}

/// Classifies an export. Only the interface that a component must export is supported.
pub(crate) fn classify_export(name: &str) -> Compatibility {
    let name = Name::parse(name);
    match (name.is_contract(), name.interface == EXPORT, name.version == VERSION) {
        (true, true, true) => Compatibility::Supported,
        (true, _, false) => Compatibility::OtherVersion,
        (true, false, true) | (false, _, _) => Compatibility::Unknown,
    }
}

/// Classifies an import.
pub(crate) fn classify_import(name: &str) -> Compatibility {
    let parsed = Name::parse(name);
    if parsed.is_contract() {
        return match (parsed.version == VERSION, IMPORTS.contains(&parsed.interface)) {
            (false, _) => Compatibility::OtherVersion,
            (true, true) => Compatibility::Supported,
            (true, false) => Compatibility::Unknown,
        };
    }
    let path = name.split_once('@').map_or(name, |(path, _)| path);
    if WASI.contains(&path) && is_wasi_0_2(parsed.version) {
        Compatibility::Supported
    } else {
        Compatibility::Unknown
    }
}

/// Whether a WASI version is 0.2.x. These versions are compatible.
fn is_wasi_0_2(version: &str) -> bool {
    version.strip_prefix("0.2.").is_some_and(|patch| patch.bytes().all(|b| b.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exports_and_imports_are_classified() {
        let exports = [
            ("stead:entity/guest@0.1.0", Compatibility::Supported),
            ("stead:entity/guest@0.2.0", Compatibility::OtherVersion),
            ("stead:entity/guest", Compatibility::OtherVersion),
            ("stead:entity/other@0.1.0", Compatibility::Unknown),
            ("wasi:cli/run@0.2.0", Compatibility::Unknown),
            ("guest", Compatibility::Unknown),
            ("", Compatibility::Unknown),
        ];
        for (name, expected) in exports {
            assert_eq!(classify_export(name), expected, "{name}");
        }
        let imports = [
            ("stead:entity/host@0.1.0", Compatibility::Supported),
            ("stead:entity/types@0.1.0", Compatibility::Supported),
            ("stead:entity/host@0.3.0", Compatibility::OtherVersion),
            ("stead:entity/disk@0.1.0", Compatibility::Unknown),
            ("wasi:cli/stdout@0.2.12", Compatibility::Supported),
            ("wasi:sockets/udp-create-socket@0.2.0", Compatibility::Supported),
            ("wasi:cli/stdout@0.3.0", Compatibility::Unknown),
            ("wasi:http/outgoing-handler@0.2.0", Compatibility::Unknown),
            ("wasi:cli/stdout", Compatibility::Unknown),
        ];
        for (name, expected) in imports {
            assert_eq!(classify_import(name), expected, "{name}");
        }
    }
}
