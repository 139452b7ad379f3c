//! The calls of librdkafka that the crate rdkafka lacks.

use std::{
    ffi::{CStr, CString},
    marker::PhantomData,
    ptr, slice,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use rdkafka::{
    ClientContext, bindings as c,
    client::Client,
    error::{IsError as _, RDKafkaErrorCode as Code},
    message::BorrowedMessage,
};

/// A topic as the brokers know it now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// The topic's name.
    pub name: String,
    /// Changes if the topic is deleted and created again. Written as Kafka's tools do. `None` before Kafka 2.8.
    pub id: Option<String>,
    /// The number of partitions.
    pub partitions: i32,
}

/// A request for the description of a topic.
pub struct DescribeTopic<'a> {
    name: &'a str,
    /// Receives the response. Must be destroyed before the client.
    queue: *mut c::rd_kafka_queue_t,
    client: PhantomData<&'a ()>,
}

impl<'a> DescribeTopic<'a> {
    /// Sends the request as soon as a broker is connected.
    pub fn send(client: &'a Client<impl ClientContext>, name: &'a str) -> Result<Self, Code> {
        let text = CString::new(name).map_err(|_| Code::InvalidTopic)?;
        // SAFETY: the client is alive. librdkafka copies the name and the collection, and takes null for default options.
        let queue = unsafe {
            let queue = c::rd_kafka_queue_new(client.native_ptr());
            let topics =
                c::rd_kafka_TopicCollection_of_topic_names([text.as_ptr()].as_mut_ptr(), 1);
            c::rd_kafka_DescribeTopics(client.native_ptr(), topics, ptr::null(), queue);
            c::rd_kafka_TopicCollection_destroy(topics);
            queue
        };
        Ok(Self { name, queue, client: PhantomData })
    }

    /// Returns the response if it comes within `wait`.
    pub fn poll(&self, wait: Duration) -> Option<Result<Topic, Code>> {
        let wait_ms = wait.as_millis().try_into().unwrap_or(i32::MAX);
        // SAFETY: the queue is alive, and gets no other event. Nothing points into the event after it is destroyed.
        unsafe {
            let event = c::rd_kafka_queue_poll(self.queue, wait_ms);
            (!event.is_null()).then(|| {
                let topic = read_response(event, self.name);
                c::rd_kafka_event_destroy(event);
                topic
            })
        }
    }
}

impl Drop for DescribeTopic<'_> {
    fn drop(&mut self) {
        // SAFETY: the queue is ours, and the client is alive. A pending request holds a reference of its own.
        unsafe { c::rd_kafka_queue_destroy(self.queue) }
    }
}

/// # Safety
///
/// `event` must be a live result of `rd_kafka_DescribeTopics`.
unsafe fn read_response(event: *mut c::rd_kafka_event_t, name: &str) -> Result<Topic, Code> {
    // SAFETY: all pointers lead into the event. The array has `count` descriptions, and each has an id.
    unsafe {
        let error = c::rd_kafka_event_error(event);
        if error.is_error() {
            return Err(error.into());
        }
        let (mut count, mut partitions) = (0, 0);
        let result = c::rd_kafka_event_DescribeTopics_result(event);
        let descriptions = c::rd_kafka_DescribeTopics_result_topics(result, &raw mut count);
        if count != 1 {
            return Err(Code::BadMessage);
        }
        let error = c::rd_kafka_error_code(c::rd_kafka_TopicDescription_error(*descriptions));
        if error.is_error() {
            return Err(error.into());
        }
        c::rd_kafka_TopicDescription_partitions(*descriptions, &raw mut partitions);
        let id = c::rd_kafka_TopicDescription_topic_id(*descriptions);
        let id = [
            c::rd_kafka_Uuid_most_significant_bits(id),
            c::rd_kafka_Uuid_least_significant_bits(id),
        ];
        Ok(Topic {
            name: name.to_owned(),
            id: (id != [0, 0]).then(|| URL_SAFE_NO_PAD.encode(id.map(i64::to_be_bytes).concat())),
            partitions: partitions.try_into().map_err(|_| Code::BadMessage)?,
        })
    }
}

/// A message's headers. Those of the crate rdkafka panic if a name is not UTF-8.
pub fn headers(message: &BorrowedMessage<'_>) -> Result<Vec<(String, Bytes)>, Code> {
    let mut headers = ptr::null_mut();
    // SAFETY: the message is alive, and owns the headers.
    match unsafe { c::rd_kafka_message_headers(message.ptr(), &raw mut headers) }.into() {
        Code::NoError => {}
        Code::NoEnt => return Ok(Vec::new()),
        code => return Err(code),
    }
    let header = |index| {
        let (mut name, mut value, mut size) = (ptr::null(), ptr::null(), 0);
        // SAFETY: after success, the name is a C string, and the value is null or has `size` bytes. Both are copied.
        unsafe {
            let (name_out, value_out, size_out) = (&raw mut name, &raw mut value, &raw mut size);
            if c::rd_kafka_header_get_all(headers, index, name_out, value_out, size_out).is_error()
            {
                return None;
            }
            let value =
                if value.is_null() { &[] } else { slice::from_raw_parts(value.cast(), size) };
            Some((
                CStr::from_ptr(name).to_string_lossy().into_owned(),
                Bytes::copy_from_slice(value),
            ))
        }
    };
    Ok((0..).map_while(header).collect())
}
