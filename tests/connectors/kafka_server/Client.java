import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

/**
 * Kafka's own clients, for tests in Python. Answers each line of JSON on standard input with one line.
 * One process serves a whole scenario, because a JVM starts slowly.
 */
public class Client {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Duration READ_TIME_MAX = Duration.ofMinutes(3);

    private final String brokers;
    private final Map<JsonNode, Producer<String, String>> producers = new HashMap<>();
    private final Map<String, Consumer<String, String>> counters = new HashMap<>();
    private final Map<String, Long> counts = new HashMap<>();
    private final Admin admin;

    private Client(String brokers) {
        this.brokers = brokers;
        admin = Admin.create(settings(JSON.createObjectNode()));
    }

    public static void main(String[] arguments) throws IOException {
        var client = new Client(arguments[0]);
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            var response = new HashMap<String, Object>();
            try {
                response.put("result", client.handle(JSON.readTree(line)));
            } catch (Exception error) {
                response.put("error", error.toString());
            }
            System.out.write(JSON.writeValueAsBytes(response));
            System.out.println();
        }
        System.exit(0);
    }

    private Object handle(JsonNode request) throws Exception {
        var topic = request.path("topic").asText();
        var group = request.path("group").asText();
        var partitions = request.path("partitions").asInt();
        switch (request.get("operation").asText()) {
            case "ping" -> admin.listTopics().names().get();
            case "create" -> {
                var created = new NewTopic(topic, partitions, (short) 1).configs(texts(request.path("settings")));
                admin.createTopics(List.of(created)).all().get();
            }
            case "delete" -> admin.deleteTopics(List.of(topic)).all().get();
            case "grow" -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(partitions))).all().get();
            case "expire" -> {
                var before = RecordsToDelete.beforeOffset(request.get("offset").asLong());
                admin.deleteRecords(Map.of(new TopicPartition(topic, 0), before)).all().get();
            }
            case "set_offset" -> {
                var offset = new OffsetAndMetadata(request.get("offset").asLong());
                admin.alterConsumerGroupOffsets(group, Map.of(new TopicPartition(topic, 0), offset)).all().get();
            }
            case "allow" -> {
                var type = ResourceType.fromString(request.get("type").asText());
                var resource = new ResourcePattern(type, request.get("name").asText(), PatternType.LITERAL);
                var permission = AclOperation.fromString(request.get("permission").asText());
                var entry = new AccessControlEntry("User:" + request.get("user").asText(), "*", permission, AclPermissionType.ALLOW);
                admin.createAcls(List.of(new AclBinding(resource, entry))).all().get();
            }
            case "add_user" -> {
                var mechanism = ScramMechanism.fromMechanismName(request.get("mechanism").asText());
                var user = new UserScramCredentialUpsertion(
                    request.get("user").asText(), new ScramCredentialInfo(mechanism, 4096), request.get("password").asText());
                admin.alterUserScramCredentials(List.of(user)).all().get();
            }
            case "setting" -> {
                var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
                return admin.describeConfigs(List.of(resource)).all().get().get(resource).get(request.get("name").asText()).value();
            }
            case "members" -> {
                var members = admin.describeConsumerGroups(List.of(group)).all().get().get(group).members();
                return members.stream().map(member -> member.assignment().topicPartitions().size()).toList();
            }
            case "offsets" -> {
                var offsets = new TreeMap<Integer, Long>();
                admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get()
                    .forEach((partition, offset) -> offsets.put(partition.partition(), offset.offset()));
                return offsets;
            }
            case "transactional_ids" -> {
                return admin.listTransactions().all().get().stream().map(TransactionListing::transactionalId).toList();
            }
            case "produce" -> {
                return produce(topic, request);
            }
            case "begin" -> producer(request).beginTransaction();
            case "commit" -> producer(request).commitTransaction();
            case "abort" -> producer(request).abortTransaction();
            case "consume" -> {
                return consume(topic);
            }
            case "count" -> {
                return count(topic);
            }
            default -> throw new IllegalArgumentException("unknown operation");
        }
        return null;
    }

    /** Returns the partition of each record. */
    private List<Integer> produce(String topic, JsonNode request) throws Exception {
        var producer = producer(request);
        var partition = request.has("partition") ? Integer.valueOf(request.get("partition").asInt()) : null;
        var sent = new ArrayList<Future<RecordMetadata>>();
        for (var record : request.get("records")) {
            var message = new ProducerRecord<>(topic, partition, record.get(0).textValue(), record.get(1).textValue());
            texts(record.path(2)).forEach((name, value) -> message.headers().add(name, value.getBytes(StandardCharsets.UTF_8)));
            sent.add(producer.send(message));
        }
        producer.flush();
        var partitions = new ArrayList<Integer>();
        for (var result : sent) {
            partitions.add(result.get().partition());
        }
        return partitions;
    }

    /** The producer with the request's settings. */
    private Producer<String, String> producer(JsonNode request) {
        return producers.computeIfAbsent(request.path("settings"), given -> {
            var producer = new KafkaProducer<>(settings(given), new StringSerializer(), new StringSerializer());
            if (given.has("transactional.id")) {
                producer.initTransactions();
            }
            return producer;
        });
    }

    /** Counts the committed records. Reads only those that are new since the last call. */
    private long count(String topic) {
        readToEnd(counters.computeIfAbsent(topic, this::consumer), record -> counts.merge(topic, 1L, Long::sum));
        return counts.getOrDefault(topic, 0L);
    }

    private List<Object> consume(String topic) {
        var found = new ArrayList<Object>();
        try (var consumer = consumer(topic)) {
            readToEnd(consumer, record -> found.add(fields(record)));
        }
        return found;
    }

    private Consumer<String, String> consumer(String topic) {
        var settings = settings(JSON.createObjectNode());
        settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest", "fetch.max.wait.ms", "5"));
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        return consumer;
    }

    private static void readToEnd(
            Consumer<String, String> consumer, java.util.function.Consumer<ConsumerRecord<String, String>> action) {
        var ends = consumer.endOffsets(consumer.assignment());
        var deadline = System.nanoTime() + READ_TIME_MAX.toNanos();
        while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("the consumer doesn't reach " + ends);
            }
            consumer.poll(Duration.ofMillis(50)).forEach(action);
        }
    }

    private static List<Object> fields(ConsumerRecord<String, String> record) {
        var headers = new TreeMap<String, String>();
        record.headers().forEach(header -> headers.put(header.key(), new String(header.value(), StandardCharsets.UTF_8)));
        return Arrays.asList(record.partition(), record.offset(), record.key(), record.value(), headers);
    }

    private Map<String, Object> settings(JsonNode given) {
        var settings = new HashMap<String, Object>(texts(given));
        settings.putAll(Map.of("bootstrap.servers", brokers, "enable.metrics.push", "false"));
        return settings;
    }

    private static Map<String, String> texts(JsonNode object) {
        var texts = new HashMap<String, String>();
        object.properties().forEach(field -> texts.put(field.getKey(), field.getValue().asText()));
        return texts;
    }
}
