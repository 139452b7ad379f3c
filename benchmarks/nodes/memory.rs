//! The memory of small active entities.

use std::path::Path;

use crate::{
    Extent,
    report::Figure,
    stead_bench::{record, start_node},
};

const GIB: f64 = (1_u64 << 30) as f64;

/// Sends one command to each entity. The stores have small caches, so that these don't count.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let settings = [
        ("STEAD_ENTITIES_ACTIVE_MAX", "4000000"),
        ("STEAD_ENTITIES_IDLE_TIMEOUT", "1h"),
        ("STEAD_MEMORY_GUESTS_MAX", "8GiB"),
        ("STEAD_MEMORY_STORE_CACHES", "16MiB"),
    ];
    let node = start_node(&directory.join("data"), &settings).await;
    let before = node.resident_bytes();
    let entities = extent.many.to_string();
    let arguments = ["--entities", &entities, "--clients", "64", "--warmup", "0s"];
    let rest = ["--duration", "1s", "--prepare", r#"record={"serial": "1"}"#];
    record(&node, &[&arguments[..], &rest[..]].concat()).await;
    // Buffers of requests are freed within seconds.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    let status = node.status().await;
    let active = status.active_entities;
    assert!(active >= extent.many, "{active} entities are active\n{}", node.log_tail());
    let entity_bytes = (node.resident_bytes() - before) / active as f64;
    let guest_bytes = status.guest_memory_bytes as f64 / active as f64;
    let million_gib = entity_bytes * 1e6 / GIB;
    vec![
        Figure::new(
            format!("{active} small active entities"),
            format!(
                "{entity_bytes:.0} bytes each: {million_gib:.2} GiB for 1,000,000 \
                 ({guest_bytes:.0} bytes each in guests)"
            ),
        )
        .reference(format!("resident before: {:.0} MiB", before / f64::from(1 << 20)))
        .budget("1,000,000 in ≤ 1 GiB", million_gib <= 1.0),
    ]
}
