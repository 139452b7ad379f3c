//! Some SDKs have a copy of the WIT contract, so that they work wherever they are copied to.

#[test]
fn wit_copies_match_the_contract() {
    let contract = include_str!("../../../wit/entity.wit");
    let copies = [
        ("js", include_str!("../../js/entity.wit")),
        ("python", include_str!("../../python/stead/entity.wit")),
    ];
    for (sdk, copy) in copies {
        assert!(copy == contract, "copy wit/entity.wit into guest-sdk/{sdk} again");
    }
}
