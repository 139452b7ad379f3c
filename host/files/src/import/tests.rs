//! Whole files, from their bytes to the messages.

use std::{fs, io::Write as _, path::Path};

use flate2::{Compression, write::GzEncoder};
use serde_json::json;
use stead_model::{Operation, topic};
use stead_schemas::ValueTypes;
use stead_terminal::CliError;

use super::*;
use crate::Format;

const PLAIN: &str = "id,name,amount\n007,Zoë,-5\n8,\"a,\"\"b\"\"\",12\n";
const PLAIN_MESSAGES: [&str; 2] =
    [r#"007 {"name":"Zoë","amount":-5}"#, r#"8 {"name":"a,\"b\"","amount":12}"#];

type Converted = (Row, Result<Message, String>);

/// The options of an import.
#[derive(Clone)]
struct Import {
    read: ReadOptions,
    columns: ColumnOptions,
    target: Target,
    earlier: Vec<String>,
}

fn import() -> Import {
    let schema = json!({"type": "object", "required": ["amount"], "properties": {
        "name": {"type": "string"},
        "amount": {"type": "integer"},
        "unit_price": {"type": ["number", "null"]},
        "active": {"type": "boolean"},
        "tags": {"type": "array"},
    }});
    let publish = topic::description().commands.remove(0);
    let operation = Operation { request_schema: Some(schema.to_string()), ..publish };
    let columns = ColumnOptions { id: Some("id".into()), ..ColumnOptions::default() };
    let target = Target::new(&operation).unwrap();
    Import { read: ReadOptions::default(), columns, target, earlier: Vec::new() }
}

fn with(change: impl FnOnce(&mut Import)) -> Import {
    let mut import = import();
    change(&mut import);
    import
}

impl Import {
    fn survey(&self, file: impl AsRef<[u8]>) -> Result<(Source, Survey), CliError> {
        let source = Source::spool(file.as_ref(), "f")?;
        let survey = Survey::take(&source, &self.read, &self.target, &self.columns, &self.earlier)?;
        Ok((source, survey))
    }

    fn convert(&self, file: impl AsRef<[u8]>) -> (Layout, Vec<Converted>) {
        let (source, _) = self.survey(file).unwrap();
        let mut rows = Rows::open(&source, &self.read).unwrap();
        let layout = rows.layout().clone();
        let mut mapping = Mapping::new(&source, &layout, &self.target, &self.columns).unwrap();
        let converted = std::iter::from_fn(|| rows.read().unwrap()).map(|row| {
            let message = mapping.convert(&row).unwrap();
            (row, message)
        });
        (layout, converted.collect())
    }

    /// Expects `ID BODY` for a message, and the start of `line N: REASON` for a rejected row.
    #[track_caller]
    fn check(&self, file: impl AsRef<[u8]>, expected: &[&str]) {
        let shown = self.convert(file).1.into_iter().map(|(row, message)| match message {
            Ok(Message { id, body }) => format!("{id} {}", body.unwrap_or_default()),
            Err(reason) => format!("line {}: {reason}", row.line),
        });
        let found: Vec<String> = shown.collect();
        let fit = found.iter().zip(expected).all(|(found, expected)| found.starts_with(expected));
        assert!(fit && found.len() == expected.len(), "{found:#?}");
    }

    #[track_caller]
    fn refuses(&self, file: impl AsRef<[u8]>, cause: &str, advice: &str) {
        let Err(error) = self.survey(file) else { panic!("accepted despite {cause}") };
        assert!(error.message.contains(cause), "{error:?}");
        assert!(error.hints.concat().contains(advice), "{error:?}");
    }

    fn identity(&self, file: impl AsRef<[u8]>, label: Option<&str>) -> Identity {
        self.survey(file).unwrap().1.identity("account", "deposit", label)
    }

    fn write_rejected(&self, file: &str, path: &Path, rows_max: usize) -> std::path::PathBuf {
        let (layout, rows) = self.convert(file);
        let mut rejected = RejectedRows::new(path.into(), layout).unwrap();
        for (row, message) in rows.iter().take(rows_max) {
            rejected.write(row, message.as_ref().err().map_or("=no", String::as_str)).unwrap();
        }
        rejected.finish().unwrap().unwrap()
    }
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn ways_to_save_a_table_give_the_same_messages() {
    let semicolons = "id;name;amount\n007;Zoë;-5\n8;\"a,\"\"b\"\"\";12\n";
    for file in [
        PLAIN.into(),
        format!("\u{feff}{PLAIN}"),
        PLAIN.replace('\n', "\r\n"),
        PLAIN.replace('\n', "\r"),
        PLAIN.replace("5\n", "5\r\r\n"),
        PLAIN.trim_end().into(),
        PLAIN.replace('\n', ",,\n,,,,\n \n"),
        PLAIN.replace("id,name,amount", "ID ,Name ,AMOUNT "),
        semicolons.into(),
        semicolons.replace(';', "\t"),
        semicolons.replace(';', "; "),
        format!("sep=:\r\n{}", semicolons.replace(';', ":")),
        "{\"id\":\"007\",\"name\":\"Zoë\",\"amount\":\"-5\"}\n\n{\"id\":8,\"name\":\"a,\\\"b\\\"\",\"amount\":12.0}".into(),
    ] {
        import().check(&file, &PLAIN_MESSAGES);
        import().check(gzip(&file), &PLAIN_MESSAGES);
        for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            import().check(file.encode_utf16().flat_map(to_bytes).collect::<Vec<_>>(), &PLAIN_MESSAGES);
        }
    }
    let (start, end) = PLAIN.split_at(17);
    import().check([gzip(start), gzip(end), vec![0; 512]].concat(), &PLAIN_MESSAGES);
}

#[test]
fn ambiguous_files_are_refused_until_a_flag_decides() {
    let check = |file: &[u8], cause, flag, decide: fn(&mut Import), expected| {
        import().refuses(file, cause, flag);
        with(decide).check(file, &[expected]);
    };
    let western: fn(&mut Import) = |it| it.read.encoding = "windows-1252".parse().ok();
    let comma: fn(&mut Import) = |it| it.columns.decimal_mark = Some(DecimalMark::Comma);
    let point: fn(&mut Import) = |it| it.columns.decimal_mark = Some(DecimalMark::Point);
    let unknown: fn(&mut Import) = |it| it.columns.ignores_unknown = true;
    let one = r#"1 {"amount":1}"#;
    check(
        b"id,amount,name\n1,1,\x80\n",
        "line 2: the text is not UTF-8",
        "--encoding",
        western,
        r#"1 {"amount":1,"name":"€"}"#,
    );
    check(
        b"id;amount;Unit Price\n1;1;2,50",
        "\"2,50\"",
        "--decimal-comma",
        comma,
        r#"1 {"amount":1,"unit_price":2.50}"#,
    );
    check(
        b"id;amount;unit_price\n1;1;1.234",
        "\"1.234\"",
        "--decimal-point",
        point,
        r#"1 {"amount":1,"unit_price":1.234}"#,
    );
    check(b"id,amount\n1,1.000", "\"1.000\"", "--decimal-comma", comma, r#"1 {"amount":1000}"#);
    check(b"id,amount\n1,\"1,000\"", "\"1,000\"", "--decimal-point", point, r#"1 {"amount":1000}"#);
    check(
        b"id,amount,name,unit_price\n1,1,NA,NA",
        "\"NA\"",
        "--null 'NA'",
        |it| it.columns.nulls = vec!["NA".into()],
        r#"1 {"amount":1,"unit_price":null}"#,
    );
    check(
        b"Report\n\nid,amount\n1,1",
        "missing columns: \"id\"",
        "--skip-lines",
        |it| it.read.skip_lines = 2,
        one,
    );
    check(
        b"id,amount\n1,1\nTotal:,1\n,\n",
        "line 3",
        "--skip-footer",
        |it| it.read.skip_footer = Some(1),
        one,
    );
    check(
        b"id\tamount\tname\n1\t1\t\"a\" b",
        "closing quote",
        "--no-quotes",
        |it| it.read.ignores_quotes = true,
        r#"1 {"amount":1,"name":"\"a\" b"}"#,
    );
    check(b",id,amount\n0,1,1", "column 1 has a value", "--ignore-unknown", unknown, one);
    check(
        b"{\"id\":1,\"amount\":1,\"x\":1}",
        "no field for \"x\"",
        "--ignore-unknown",
        unknown,
        one,
    );
    check(
        b"id\tamount\ta,b\n1\t1\t1",
        "several characters",
        "--delimiter",
        |it| (it.read.format, it.columns.ignores_unknown) = (Some(Format::Tsv), true),
        one,
    );
    check(
        b"id,sum\n1,1",
        "missing columns: \"amount\"; unknown columns: \"sum\"",
        "--rename",
        |it| it.columns.renamed = vec![("sum".into(), "amount".into())],
        one,
    );
}

#[test]
fn damaged_and_foreign_files_are_refused() {
    let zipped = gzip(PLAIN);
    for length in 2..zipped.len() {
        import().refuses(&zipped[..length], "truncated or damaged", "again");
    }
    import().refuses([&zipped, &zipped[..20]].concat(), "truncated or damaged", "again");
    import().refuses([&zipped[..], &[0; 9], &zipped].concat(), "truncated or damaged", "again");
    import().refuses("id,amount\r\n1,12\r34\r\n", "line 2: a carriage return", "quote");
    import().refuses(b"PK\x03\x04\x14\0", ".xlsx", "CSV UTF-8");
    import().refuses(b"\xff\xfei\0d\0\0\xd8\n\0", "not UTF-16LE", "--encoding");
    import().refuses("\u{feff}\n", "is empty", "");
    import().refuses("id,amount,amount\n", "repeated columns: \"amount\"", "");
    import().refuses("id,amount,id\n", "repeated columns: \"id\"", "");
    import().refuses("[\n{\"id\": 1}]", "JSON array", "jq");
    import().refuses(
        format!("id,amount\n{}", "1".repeat(17 << 20)),
        "line 2: the line has more",
        "",
    );
    import().refuses(format!("id,amount\n{}", ",".repeat(20_000)), "more than 16384 cells", "");
}

/// A lenient parser would take the following rows for the text of one cell.
#[test]
fn stray_quote_swallows_no_row() {
    import().refuses("id,amount,name\n1,1,\"a\n2,2,b\n", "line 2: a quote is not closed", "twice");
    import().refuses("id,amount,name\n1,1,\"a\n2,2,\"b\"\n", "line 2: text follows", "twice");
    import().check("id,amount,name\n1,1,5\" a\n2,2,b\n", &["1 {", "2 {"]);
}

#[test]
fn cells_become_the_types_of_their_fields() {
    import().check(
        "id,name,amount,unit_price,active,tags\n\
         1,007,340282366920938463463374607431768211455,0.12345678901234567890,TRUE,\"[1,\n2]\"\n\
         2,\" a\r\nb\", 007 ,,0,\n\
         3,,1e+05,1.5E-7,,\n",
        &[
            r#"1 {"name":"007","amount":340282366920938463463374607431768211455,"unit_price":0.12345678901234567890,"active":true,"tags":[1, 2]}"#,
            r#"2 {"name":" a\r\nb","amount":7,"unit_price":null,"active":false}"#,
            r#"3 {"amount":100000,"unit_price":1.5E-7}"#,
        ],
    );
}

#[test]
fn faulty_rows_are_rejected_with_line_and_reason() {
    import().check(
        "id,amount,name\n1,1,\"a\nb\"\n2,1.5,\n3,,\n,1,\n 5,1,\n6,1\n7,1,a,b\n8,1.23457E+15,\n1.23457E+15,1,\nid,amount,name\n",
        &[
            "1 {",
            "line 4: amount is \"1.5\", but must be an integer",
            "line 5: amount has no value",
            "line 6: id has no value",
            "line 7: id is \" 5\" with outer spaces",
            "line 8: the row has 2 cells",
            "line 9: the row has 4 cells",
            "line 10: amount is \"1.23457E+15\": a spreadsheet has dropped digits",
            "line 11: id is \"1.23457E+15\": a spreadsheet has dropped digits",
            "line 12: the row repeats the header",
        ],
    );
    import().check(
        "{\"id\":1}\n{\"id\":1.5,\"amount\":1}\n{\"id\":1,\"amount\":1,\"amount\":2}\n{\"id\":1,\"amount\":1,\"name\":7}\n{\"id\":",
        &[
            "line 1: amount has no value",
            "line 2: id must be a string or an integer",
            "line 3: \"amount\" is repeated",
            "line 4: name must be a valid JSON string",
            "line 5: the line is no JSON object",
        ],
    );
}

#[test]
fn publications_have_texts_unless_a_type_is_given() {
    let topic = with(|it| {
        it.target = Target::new(&topic::description().commands[0]).unwrap();
        it.columns.types = vec![("n".into(), ValueTypes::named("number").unwrap())];
        it.columns.id = None;
    });
    topic.check("zip,n,note\n01234,1.10,\n", &[r#"default {"zip":"01234","n":1.10,"note":null}"#]);
    topic.check("Zip,N\n1,2\n1,2,3\n", &[r#"default {"Zip":"1","N":2}"#, "line 3: the row has 3"]);
    topic.refuses("n\n1\nzip,n\n1,2\n", "more cells than its header", "--skip-lines");
    topic.check("{\"a\": [1.10], \"b\": 1e999}", &[r#"default {"a":[1.10],"b":1e999}"#]);
}

/// An import that was interrupted before an upgrade must continue after it.
#[test]
fn identity_is_stable_and_follows_content_and_messages() {
    let plain = import().identity(PLAIN, None);
    assert_eq!(
        plain.producer,
        "import:account:deposit:2a1d5ba055515358a770648c39210c0c:199fee22d9b49ff1"
    );
    assert_eq!(import().identity(gzip(PLAIN), None), plain);
    assert_eq!(with(|it| it.columns.nulls = vec!["NA".into()]).identity(PLAIN, None), plain);

    let nameless = with(|it| it.columns.ignored = vec!["name".into()]);
    let other_flags = nameless.identity(PLAIN, None);
    assert_eq!(other_flags.content_prefix, plain.content_prefix);
    assert_ne!(other_flags.producer, plain.producer);
    for other in [
        nameless.identity(PLAIN.replace("Zoë", "Ann"), None),
        import().identity(format!("{PLAIN}9,,1\n"), None),
        import().identity(PLAIN, Some("2")),
    ] {
        assert_ne!(other.content_prefix, plain.content_prefix);
    }
}

#[test]
fn rows_of_an_earlier_import_are_recognized() {
    let later = with(|it| it.earlier = vec![import().identity(PLAIN, None).producer]);
    for (file, line) in [
        (format!("{PLAIN}9,,1\n"), Some(3)),
        (format!("\u{feff}{}", PLAIN.replace('\n', "\r\n")), Some(3)),
        (PLAIN.replace("12", "13"), None),
    ] {
        assert_eq!(later.survey(&file).unwrap().1.repeated_until, line, "{file}");
    }
}

#[test]
fn file_that_changes_is_not_read_further() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, PLAIN).unwrap();
    let source = Source::open(file.path()).unwrap();
    fs::write(&file, format!("{PLAIN}9,,1\n")).unwrap();
    let error = Rows::open(&source, &ReadOptions::default()).err().unwrap();
    assert!(error.message.contains("changed during the import"), "{error:?}");
}

#[test]
fn rejected_rows_are_safe_and_can_be_imported() {
    let directory = tempfile::tempdir().unwrap();
    let file = "id;name;amount\n-1;=1+1;x\n2;'=a;-2\n";
    let path = import().write_rejected(file, &directory.path().join("r.csv"), 2);
    let text = fs::read_to_string(path).unwrap();
    let reason = r#""amount is ""x"", but must be an integer""#;
    let header = "\u{feff}stead-line;stead-reason;id;name;amount";
    assert_eq!(text, format!("{header}\n2;{reason};-1;'=1+1;x\n3;'=no;2;''=a;-2\n"));
    let expected = [r#"-1 {"name":"=1+1","amount":1}"#, r#"2 {"name":"'=a","amount":-2}"#];
    import().check(text.replace(";x", ";1"), &expected);

    let file = "{\"id\":1,\"amount\":1.50}\n{oops\n";
    let path = import().write_rejected(file, &directory.path().join("r.jsonl"), 2);
    let text = fs::read_to_string(path).unwrap();
    assert!(
        text.starts_with("{\"stead-line\":1,") && text.ends_with("\"stead-text\":\"{oops\"}\n")
    );
    import().check(text.replace("1.50", "2"), &[r#"1 {"amount":2}"#, "line 2: replace the line"]);
}

#[test]
fn flags_of_the_original_skip_no_rejected_row() {
    let directory = tempfile::tempdir().unwrap();
    let import = with(|it| {
        (it.read.skip_lines, it.read.skip_footer, it.read.ignores_quotes) = (1, Some(1), true);
    });
    for file in [
        "Title\nid,name,amount\n1,5\" a,x\nTotal,,1\n",
        "Title\n{\"id\":1,\"name\":\"5\\\" a\",\"amount\":\"x\"}\nend\n",
    ] {
        let text = fs::read_to_string(import.write_rejected(file, &directory.path().join("r"), 1));
        import.check(
            text.unwrap().replace(",x", ",1").replace(":\"x\"", ":1"),
            &[r#"1 {"name":"5\" a","amount":1}"#],
        );
    }
}

#[test]
fn rejected_rows_replace_only_their_own_start() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("r.csv");
    for rows in [1, 2, 2] {
        assert_eq!(import().write_rejected(PLAIN, &path, rows), path);
    }
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    fs::write(&path, "corrected").unwrap();
    assert_eq!(import().write_rejected(PLAIN, &path, 2), directory.path().join("r-2.csv"));
    assert_eq!(fs::read_to_string(&path).unwrap(), "corrected");
}
