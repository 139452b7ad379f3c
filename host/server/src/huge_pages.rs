//! Transparent huge pages, which a node with little memory can't afford.
//!
//! mimalloc asks for huge pages. One written byte then occupies 2 MiB, or 512 MiB on a kernel with pages of
//! 64 KiB.

/// A node uses huge pages if its memory has room for this many.
const HUGE_PAGES_MIN: u64 = 2_048;
const HUGE_PAGE_SIZE_FILE: &str = "/sys/kernel/mm/transparent_hugepage/hpage_pmd_size";
const HUGE_PAGE_BYTES_DEFAULT: u64 = 2 << 20;

/// Switches huge pages off for this process and its future children, unless the node has much memory.
pub fn disable_if_small(node_bytes: u64) {
    let page_bytes = std::fs::read_to_string(HUGE_PAGE_SIZE_FILE).ok();
    let page_bytes = page_bytes.and_then(|text| text.trim().parse().ok());
    if node_bytes / HUGE_PAGES_MIN <= page_bytes.unwrap_or(HUGE_PAGE_BYTES_DEFAULT)
        && let Err(error) = nix::sys::prctl::set_thp_disable(true)
    {
        tracing::debug!(%error, "could not switch transparent huge pages off");
    }
}
