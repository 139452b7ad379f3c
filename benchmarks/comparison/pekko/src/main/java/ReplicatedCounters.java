import static org.apache.pekko.http.javadsl.server.Directives.complete;
import static org.apache.pekko.http.javadsl.server.Directives.completeWithFuture;
import static org.apache.pekko.http.javadsl.server.Directives.concat;
import static org.apache.pekko.http.javadsl.server.Directives.entity;
import static org.apache.pekko.http.javadsl.server.Directives.get;
import static org.apache.pekko.http.javadsl.server.Directives.path;
import static org.apache.pekko.http.javadsl.server.Directives.post;
import static org.apache.pekko.http.javadsl.server.PathMatchers.integerSegment;
import static org.apache.pekko.http.javadsl.server.PathMatchers.segment;

import java.lang.management.ManagementFactory;
import java.math.BigInteger;
import java.time.Duration;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import org.apache.pekko.actor.ActorRef;
import org.apache.pekko.actor.ActorSystem;
import org.apache.pekko.cluster.ddata.DistributedData;
import org.apache.pekko.cluster.ddata.Key;
import org.apache.pekko.cluster.ddata.PNCounter;
import org.apache.pekko.cluster.ddata.PNCounterKey;
import org.apache.pekko.cluster.ddata.PNCounterMap;
import org.apache.pekko.cluster.ddata.PNCounterMapKey;
import org.apache.pekko.cluster.ddata.ReplicatedData;
import org.apache.pekko.cluster.ddata.Replicator;
import org.apache.pekko.cluster.ddata.SelfUniqueAddress;
import org.apache.pekko.http.javadsl.Http;
import org.apache.pekko.http.javadsl.marshallers.jackson.Jackson;
import org.apache.pekko.http.javadsl.model.ContentTypes;
import org.apache.pekko.http.javadsl.model.HttpResponse;
import org.apache.pekko.http.javadsl.server.Route;
import org.apache.pekko.pattern.Patterns;

/**
 * Counters in Distributed Data, with the HTTP API of Stead's collections. All reads and writes are local.
 *
 * <p>Each counter is a top-level entry, except in the collection `large`. Pekko's documentation advises at most
 * 100,000 such entries, and to spread more keys over several maps.
 */
public final class ReplicatedCounters {
  record Body(long increment) {}

  private static final String LARGE = "large";
  private static final int MAP_KEYS = 100;
  private static final Duration TIMEOUT = Duration.ofSeconds(10);

  /** The classic replicator. The typed API forwards to it, which costs another message. */
  private final ActorRef replicator;

  private final SelfUniqueAddress self;

  private ReplicatedCounters(DistributedData extension) {
    replicator = extension.replicator();
    self = extension.selfUniqueAddress();
  }

  public static void main(String[] arguments) {
    ActorSystem system = ActorSystem.create("counters");
    Route routes = new ReplicatedCounters(DistributedData.get(system)).routes();
    Http.get(system).newServerAt("127.0.0.1", Integer.getInteger("http.port")).bind(routes);
  }

  private Route routes() {
    return concat(
        path(segment("collections").slash(segment()).slash(segment()), (collection, key) -> concat(
            get(() -> completeWithFuture(read(collection, key))),
            post(() -> entity(Jackson.unmarshaller(Body.class), body ->
                completeWithFuture(increment(collection, key, body.increment)))))),
        path(segment("maps").slash(integerSegment()), map -> post(() -> completeWithFuture(fillMap(map)))),
        path(segment("keys").slash(segment()), collection -> get(() -> completeWithFuture(countKeys(collection)))),
        path("replicas", () -> get(() -> completeWithFuture(countReplicas()))),
        path("live-heap", () -> post(() -> complete(json(liveHeapBytes())))));
  }

  private CompletionStage<HttpResponse> read(String collection, String key) {
    return collection.equals(LARGE)
        ? read(mapKey(Integer.parseInt(key.substring(1)) / MAP_KEYS), map -> map.getValue(key))
        : read(PNCounterKey.create(collection + "/" + key), PNCounter::getValue);
  }

  private <T extends ReplicatedData> CompletionStage<HttpResponse> read(Key<T> key, Function<T, BigInteger> value) {
    return ask(new Replicator.Get<>(key, Replicator.readLocal()), reply ->
        reply instanceof Replicator.GetSuccess<?> success
            ? json(value.apply(success.get(key)))
            : HttpResponse.create().withStatus(404));
  }

  private CompletionStage<HttpResponse> increment(String collection, String key, long amount) {
    return update(
        PNCounterKey.create(collection + "/" + key), PNCounter.create(), counter -> counter.increment(self, amount));
  }

  /** Writes all keys of a map in one update. One by one, a million keys take longer than the benchmark. */
  private CompletionStage<HttpResponse> fillMap(int number) {
    return update(mapKey(number), PNCounterMap.create(), map -> {
      if (!map.isEmpty()) {
        return map;
      }
      for (int key = number * MAP_KEYS; key < (number + 1) * MAP_KEYS; key++) {
        // Pekko would discard a delta of this size.
        map = map.increment(self, "k" + key, 1).resetDelta();
      }
      return map;
    });
  }

  private <T extends ReplicatedData> CompletionStage<HttpResponse> update(Key<T> key, T empty, Function<T, T> modify) {
    return ask(new Replicator.Update<>(key, empty, Replicator.writeLocal(), modify), reply ->
        reply instanceof Replicator.UpdateSuccess
            ? json("null")
            : HttpResponse.create().withStatus(500).withEntity(reply.toString()));
  }

  /** A map is written once and replicated as a whole, so a node has all of its keys or none. */
  private CompletionStage<HttpResponse> countKeys(String collection) {
    String prefix = collection + "/";
    return ask(Replicator.GetKeyIds$.MODULE$, reply -> {
      var ids = ((Replicator.GetKeyIdsResult) reply).getKeyIds();
      long entries = ids.stream().filter(id -> id.startsWith(prefix)).count();
      return json(collection.equals(LARGE) ? entries * MAP_KEYS : entries);
    });
  }

  private CompletionStage<HttpResponse> countReplicas() {
    return ask(Replicator.getReplicaCount(), reply -> json(((Replicator.ReplicaCount) reply).n()));
  }

  private CompletionStage<HttpResponse> ask(Object request, Function<Object, HttpResponse> respond) {
    return Patterns.ask(replicator, request, TIMEOUT).thenApply(respond);
  }

  private static long liveHeapBytes() {
    System.gc();
    return ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed();
  }

  private static Key<PNCounterMap<String>> mapKey(int number) {
    return PNCounterMapKey.create(LARGE + "/" + number);
  }

  private static HttpResponse json(Object value) {
    return HttpResponse.create().withEntity(ContentTypes.APPLICATION_JSON, value.toString());
  }
}
