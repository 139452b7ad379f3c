use super::*;

#[derive(Serialize, Deserialize)]
enum Inner {
    Plain,
    Flag(bool),
}

#[derive(Serialize, Deserialize)]
enum Released {
    Read { from: u64, to: u64 },
    Done(Result<Option<Vec<Inner>>, String>),
}

/// The message with which `check` refuses a type in place of `Released`.
fn failure<T: Serialize + Deserialize<'static>>() -> String {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, samples::<Released>("M", &[]).join("\n") + "\n").expect("written");
    let panic = std::panic::catch_unwind(|| check(file.path(), &samples::<T>("M", &[]))).err();
    panic.and_then(|panic| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

#[test]
fn every_nested_variant_has_a_sample() {
    let lines = samples::<Released>("M", &[]);
    let names: Vec<&str> = lines.iter().filter_map(|line| line.split(' ').next()).collect();
    let ok = ["M:Done:Ok.0:Plain", "M:Done:Ok.0:Flag:false", "M:Done:Ok.0:Flag:true"];
    assert_eq!(names, [&["M:Read"][..], &ok, &["M:Done:Err"]].concat());
    assert_eq!(failure::<Released>(), "");
}

#[test]
fn appended_variant_is_reported_as_new() {
    #[derive(Serialize, Deserialize)]
    enum Appended {
        Read { from: u64, to: u64 },
        Done(Result<Option<Vec<Inner>>, String>),
        New,
    }
    let failure = failure::<Appended>();
    assert!(failure.contains("lacks 1 new lines") && failure.ends_with("M:New 02"), "{failure}");
}

#[test]
fn other_changes_are_reported_as_incompatible() {
    type Done = Result<Option<Vec<Inner>>, String>;
    #[derive(Serialize, Deserialize)]
    enum Inserted {
        Read { from: u64, to: u64 },
        New,
        Done(Done),
    }
    #[derive(Serialize, Deserialize)]
    enum Swapped {
        Read { to: u64, from: u64 },
        Done(Done),
    }
    #[derive(Serialize, Deserialize)]
    enum Narrowed {
        Read { from: u64, to: u32 },
        Done(Done),
    }
    #[derive(Serialize, Deserialize)]
    enum Extended {
        Read { from: u64, to: u64, limit: Option<u64> },
        Done(Done),
    }
    let failures =
        [failure::<Inserted>(), failure::<Swapped>(), failure::<Narrowed>(), failure::<Extended>()];
    for failure in failures {
        assert!(failure.contains("have changed or are gone"), "{failure}");
    }
}
