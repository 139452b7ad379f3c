//! Turns what librdkafka reports into errors that name the cause.
//!
//! A failed call often says only "timed out". The cause, such as a refused connection, comes separately as an event.

use parking_lot::Mutex;
use rdkafka::{
    ClientContext,
    config::RDKafkaLogLevel,
    consumer::ConsumerContext,
    error::{KafkaError, RDKafkaErrorCode as Code},
    producer::{DeliveryResult, ProducerContext},
};

use crate::error::{Error, ErrorKind, Result};

/// Collects the events of one client. librdkafka delivers them while the client is polled.
pub struct Diagnostics {
    brokers: String,
    reports: Mutex<Reports>,
}

#[derive(Default)]
struct Reports {
    /// The first error after which the client can't go on.
    failure: Option<Error>,
    /// Why the last connection has failed. librdkafka connects again by itself.
    connection_error: Option<String>,
    all_brokers_down: bool,
}

impl Diagnostics {
    /// `brokers` names the cluster in errors.
    pub fn new(brokers: String) -> Self {
        Self { brokers, reports: Mutex::default() }
    }

    /// Returns the error after which the client can't go on, if there has been one.
    pub fn check(&self) -> Result<()> {
        self.reports.lock().failure.clone().map_or(Ok(()), Err)
    }

    /// Makes [`Self::check`] fail. The first error stays, unless a later one says more about what to do.
    pub fn fail(&self, error: Error) {
        let failure = &mut self.reports.lock().failure;
        let is_transient = |error: &Error| error.kind == ErrorKind::Transient;
        if failure.as_ref().is_none_or(|first| is_transient(first) && !is_transient(&error)) {
            *failure = Some(error);
        }
    }

    /// Whether the client has lost its last connection since the previous call.
    pub fn take_outage(&self) -> bool {
        std::mem::take(&mut self.reports.lock().all_brokers_down)
    }

    /// Forgets the errors of connections, because a broker has responded.
    pub fn note_response(&self) {
        let mut reports = self.reports.lock();
        (reports.connection_error, reports.all_brokers_down) = (None, false);
    }

    /// The error of a call. `action` continues "could not".
    pub fn explain(&self, action: &str, error: &KafkaError) -> Error {
        match error {
            KafkaError::Transaction(error) => self.classify(action, error.code(), &error.string()),
            KafkaError::AdminOp(code) => self.explain_code(action, *code),
            error => match error.rdkafka_error_code() {
                Some(code) => self.explain_code(action, code),
                None => self.classify(action, Code::Fail, &error.to_string()),
            },
        }
    }

    /// The error of a call that has returned a code.
    pub fn explain_code(&self, action: &str, code: Code) -> Error {
        self.classify(action, code, &code.to_string())
    }

    /// The error of a call that no broker has responded to.
    pub fn no_response(&self, action: &str) -> Error {
        let cause = self.reports.lock().connection_error.clone();
        let cause = cause.as_deref().unwrap_or("timed out without a response");
        Error::transient(format!("Kafka at {}: could not {action}: {cause}", self.brokers))
    }

    fn classify(&self, action: &str, code: Code, reason: &str) -> Error {
        let message = format!("Kafka at {}: could not {action}: {reason}", self.brokers);
        match code {
            Code::Fenced | Code::ProducerFenced | Code::InvalidProducerEpoch => {
                Error::fenced(message)
            }
            // librdkafka has the same code for a connection that breaks during the login.
            Code::Authentication if !reason.contains("Local: ") => Error::unauthorized(message)
                .hint("check `mechanism`, `username` and `password` in `sasl`"),
            Code::SSL | Code::BrokerTransportFailure if is_about_certificates(reason) => {
                Error::unauthorized(message).hint(
                    "check `ca-file`, `cert-file` and `key-file` in `tls`, and the broker's name",
                )
            }
            Code::TopicAuthorizationFailed
            | Code::GroupAuthorizationFailed
            | Code::ClusterAuthorizationFailed
            | Code::TransactionalIdAuthorizationFailed => Error::unauthorized(message)
                .hint("docs/connectors/kafka.md lists the permissions that a connector needs"),
            Code::InvalidSessionTimeout
            | Code::InvalidTransactionTimeout
            | Code::InconsistentGroupProtocol
            | Code::PolicyViolation => Error::config(message),
            _ => Error::transient(message),
        }
    }
}

/// Whether librdkafka recovers from an event by itself, and loses no record. After some other errors, such as a wrong
/// checksum, it would continue with the next batch.
pub fn is_harmless(code: Code) -> bool {
    matches!(
        code,
        Code::BrokerTransportFailure
            | Code::Resolve
            | Code::OperationTimedOut
            | Code::AllBrokersDown
            | Code::PartitionEOF
            | Code::PollExceeded
    )
}

fn is_about_certificates(reason: &str) -> bool {
    ["certificate verify failed", "alert bad certificate", "certificate required", "unknown ca"]
        .iter()
        .any(|text| reason.contains(text))
}

impl ClientContext for Diagnostics {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        if facility == "FAIL" {
            // The message starts with the name of a thread.
            let cause = message.split_once("]: ").map_or(message, |(_, cause)| cause);
            self.reports.lock().connection_error = Some(cause.to_owned());
        }
        // CONFWARN is about consumers' properties in a producer, and the reverse.
        let is_expected = matches!(facility, "FAIL" | "CONFWARN");
        match level {
            RDKafkaLogLevel::Debug => tracing::info!(facility, "librdkafka: {message}"),
            RDKafkaLogLevel::Info | RDKafkaLogLevel::Notice => {
                tracing::debug!(facility, "{message}")
            }
            _ if is_expected => tracing::debug!(facility, "{message}"),
            _ => tracing::warn!(facility, "librdkafka: {message}"),
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        match error.rdkafka_error_code().unwrap_or(Code::Fail) {
            Code::AllBrokersDown => self.reports.lock().all_brokers_down = true,
            Code::PartitionEOF | Code::PollExceeded => {}
            code if is_harmless(code) && !is_about_certificates(reason) => {
                self.reports.lock().connection_error = Some(reason.to_owned());
            }
            code @ (Code::Authentication | Code::SSL | Code::BrokerTransportFailure) => {
                self.fail(self.classify("connect", code, reason));
            }
            code => self.fail(self.classify("continue", code, reason)),
        }
    }
}

impl ConsumerContext for Diagnostics {}

impl ProducerContext for Diagnostics {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if let Err((error, _)) = result {
            self.fail(self.explain("write a record", error));
        }
    }
}

#[cfg(test)]
mod tests {
    use stead_terminal::ExitCode;

    use super::*;

    fn kind_after(events: &[(Code, &str)]) -> Option<ErrorKind> {
        let diagnostics = Diagnostics::new("broker:9092".into());
        for (code, reason) in events {
            diagnostics.error(KafkaError::Global(*code), reason);
        }
        diagnostics.check().err().map(|error| error.kind)
    }

    #[test]
    fn only_a_refused_login_ends_the_program() {
        let refused = (Code::Authentication, "SASL authentication error: Invalid password");
        let broken =
            (Code::Authentication, "SaslAuthenticate failed: Local: Broker transport failure");
        assert_eq!(kind_after(&[broken]), Some(ErrorKind::Transient));
        assert_eq!(kind_after(&[broken, refused]), Some(ErrorKind::Fatal(ExitCode::Unauthorized)));
    }

    /// librdkafka skips a batch that it can't read. The source must not commit past it.
    #[test]
    fn unreadable_batch_stops_the_client() {
        for code in [Code::BadMessage, Code::BadCompression, Code::NotImplemented] {
            assert_eq!(kind_after(&[(code, "")]), Some(ErrorKind::Transient));
        }
        assert_eq!(kind_after(&[(Code::BrokerTransportFailure, "Connection refused")]), None);
    }
}
