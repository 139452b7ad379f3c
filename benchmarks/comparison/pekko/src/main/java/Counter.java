import static org.apache.pekko.http.javadsl.server.Directives.completeOKWithFuture;
import static org.apache.pekko.http.javadsl.server.Directives.entity;
import static org.apache.pekko.http.javadsl.server.Directives.path;
import static org.apache.pekko.http.javadsl.server.Directives.post;
import static org.apache.pekko.http.javadsl.server.PathMatchers.segment;

import java.time.Duration;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.actor.typed.ActorSystem;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.cluster.sharding.typed.javadsl.ClusterSharding;
import org.apache.pekko.cluster.sharding.typed.javadsl.Entity;
import org.apache.pekko.cluster.sharding.typed.javadsl.EntityTypeKey;
import org.apache.pekko.http.javadsl.Http;
import org.apache.pekko.http.javadsl.marshallers.jackson.Jackson;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.CommandHandler;
import org.apache.pekko.persistence.typed.javadsl.EventHandler;
import org.apache.pekko.persistence.typed.javadsl.EventSourcedBehavior;

/** A sharded, event-sourced counter with the same HTTP API as the counter of `stead new`. */
public final class Counter extends EventSourcedBehavior<Counter.Increment, Counter.Incremented, Long> {
  interface Serialized {}

  record Increment(long by, ActorRef<Total> replyTo) implements Serialized {}

  record Incremented(long by) implements Serialized {}

  record Total(long total) implements Serialized {}

  record Body(long by) {}

  private static final EntityTypeKey<Increment> TYPE = EntityTypeKey.create(Increment.class, "Counter");
  private static final Duration TIMEOUT = Duration.ofSeconds(5);

  private Counter(PersistenceId id) {
    super(id);
  }

  @Override
  public Long emptyState() {
    return 0L;
  }

  @Override
  public CommandHandler<Increment, Incremented, Long> commandHandler() {
    return (total, command) ->
        Effect().persist(new Incremented(command.by)).thenReply(command.replyTo, Total::new);
  }

  @Override
  public EventHandler<Long, Incremented> eventHandler() {
    return (total, event) -> total + event.by;
  }

  public static void main(String[] arguments) {
    ActorSystem<Void> system = ActorSystem.create(Behaviors.empty(), "counter");
    ClusterSharding sharding = ClusterSharding.get(system);
    sharding.init(
        Entity.of(TYPE, context -> new Counter(PersistenceId.of(TYPE.name(), context.getEntityId()))));
    var increment =
        path(
            segment("entities").slash("counter").slash(segment()).slash("increment"),
            id -> post(() -> entity(Jackson.unmarshaller(Body.class), body ->
                completeOKWithFuture(
                    sharding.entityRefFor(TYPE, id)
                        .<Total>ask(replyTo -> new Increment(body.by, replyTo), TIMEOUT),
                    Jackson.marshaller()))));
    int port = Integer.parseInt(System.getenv("HTTP_PORT"));
    Http.get(system).newServerAt("127.0.0.1", port).bind(increment);
  }
}
