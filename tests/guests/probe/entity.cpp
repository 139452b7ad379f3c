// The entity of src/lib.rs in C++.

#include <cassert>
#include <cstdlib>
#include <ctime>
#include <stead.hpp>

using namespace std::chrono_literals;
using stead::Context, stead::json;

struct Added { int64_t amount; STEAD_FIELDS(Added, amount) };
struct Noted { std::string text; STEAD_FIELDS(Noted, text) };
struct Stamped {};
struct Addition { int64_t amount; uint32_t times = 1; STEAD_FIELDS(Addition, amount, times) };
struct Observed { Noted inner; STEAD_OPEN_FIELDS(Observed, inner) };

struct Values {
    double ratio;
    bool flag;
    std::vector<uint32_t> items;
    std::map<std::string, std::string> labels;
    std::optional<Noted> inner;
    STEAD_FIELDS(Values, ratio, flag, items, labels, inner)
};

struct Keyed { std::string key; STEAD_FIELDS(Keyed, key) };
struct Counting { std::string key, amount; STEAD_FIELDS(Counting, key, amount) };

struct Found {
    std::optional<bool> flag;
    std::optional<Noted> note;
    std::vector<std::string> tags;
    std::map<std::string, int64_t> scores;
    STEAD_FIELDS(Found, flag, note, tags, scores)
};

static int recurse(int depth) {
    volatile int kept = depth;
    return kept < 0 ? 0 : recurse(depth + 1) + kept;
}

struct Probe {
    int64_t total;
    std::vector<std::string> notes;
    STEAD_FIELDS(Probe, total, notes)

    stead::Result<stead::After<Probe, int64_t>> add(Context &ctx, const Addition &addition) const {
        for (uint32_t count = 0; count < addition.times; count++) ctx.record(Added{addition.amount});
        if (addition.amount < 0) return stead::reject(409, "negative", "It is negative.", json(Added{addition.amount}));
        return &Probe::total;
    }

    const auto &note(Context &ctx, const Noted &note) const {
        stead_log(STEAD_INFO, ("noting " + note.text).c_str());
        ctx.record(note);
        return notes;
    }

    int64_t stamp(Context &ctx) const {
        ctx.record(Stamped{});
        return std::time(nullptr);
    }

    std::string inspect(Context &ctx) const {
        assert(ctx.random_uuid() != ctx.random_uuid());
        return ctx.entity_type() + "/" + ctx.id() + " " + std::to_string(ctx.now_ms()) + " " + ctx.sender().kind + ":" + ctx.sender().name + ctx.subject() + " " + ctx.claims().text;
    }

    void notify(Context &ctx) const {
        ctx.send({.to = "probe/2", .command = "add", .body = json(Added{1}), .respond_with = "answered", .context = json("first")});
        ctx.publish("news", "a", json(7));
        ctx.request({.method = "POST", .url = "https://example.com/", .body = json(7), .headers = {{"a", "b"}},
                     .secret_headers = {{"authorization", "token"}}, .retry_for = 1s});
        ctx.set_timer({.name = "after", .command = "add", .body = json(Added{1}), .after = 0s});
        ctx.set_timer({.name = "at", .command = "stamp", .at_ms = 5000});
        ctx.set_timer({.name = "every", .command = "stamp", .every = 1min});
        ctx.set_timer({.name = "cron", .command = "stamp", .cron = "0 8 * * *"});
        ctx.cancel_timer("every");
    }

    void answered(Context &ctx, const stead::Response &response) const {
        if (response.rejection) ctx.record(Noted{response.rejection->code});
        else ctx.record(Added{response.reply.as<int64_t>().value()});
    }

    void observe(Context &ctx, const Observed &event) const { ctx.record(event.inner); }

    void remove(Context &ctx, bool purge) const { ctx.delete_entity(purge ? STEAD_PURGE_EVENTS : STEAD_KEEP_EVENTS); }

    void misbehave(Context &ctx, const std::string &how) const {
        ctx.record(Stamped{});
        for (volatile bool loops = how == "loop"; loops;) {}
        if (how == "recurse") recurse(0);
        if (how == "allocate") ctx.record(Noted{std::string(200 << 20, ' ')});
        assert(how != "crash" && "on purpose");
    }

    stead::Result<std::string> count(Context &ctx, const Counting &counting) const {
        int64_t amount = std::strtoll(counting.amount.c_str(), nullptr, 10);
        auto counts = ctx.collection("counts");
        counts.increment(counting.key, amount);
        if (amount == 0) return stead::reject(422, "zero", "It is zero.");
        auto value = counts.get<int64_t>(counting.key);
        return value ? std::to_string(*value) : "none";
    }

    void tag(Context &ctx, const Keyed &keyed) const {
        ctx.collection("flags").set(keyed.key, json(true));
        ctx.cancel_timer("between");
        ctx.collection("notes").set(keyed.key, json(Noted{"é\"😀"}), {.ttl = 1s});
        ctx.collection("notes").set("nothing", {});
        ctx.collection("tags").add(keyed.key, json("a"));
        ctx.collection("tags").add(keyed.key, json("b"), {.ttl = 2s});
        ctx.collection("scores").increment(keyed.key, -2, {.field = "x"});
        ctx.collection("scores").increment(keyed.key, 3, {.field = "y", .ttl = 3s});
    }

    void untag(Context &ctx, const Keyed &keyed) const {
        ctx.collection("flags").set(keyed.key, json(false));
        ctx.collection("notes").delete_key(keyed.key);
        ctx.collection("tags").remove(keyed.key, json("a"));
        ctx.collection("scores").delete_field(keyed.key, "x");
    }

    stead::After<Probe, bool> read_late(Context &ctx) const {
        ctx.record(Stamped{});
        return [counts = ctx.collection("counts")](const Probe &) { return counts.get("a").has_value(); };
    }

    Found look_up(const stead::QueryContext &ctx, const Keyed &keyed) const {
        return {
            ctx.collection("flags").get<bool>(keyed.key),
            ctx.collection("notes").get<std::optional<Noted>>(keyed.key).value_or(std::nullopt),
            ctx.collection("tags").get<decltype(Found::tags)>(keyed.key).value_or(decltype(Found::tags){}),
            ctx.collection("scores").get<decltype(Found::scores)>(keyed.key).value_or(decltype(Found::scores){}),
        };
    }

    const Probe &state() const { return *this; }
    Values echo(const Values &values) const { return values; }
    stead::Bytes echo_bytes(const stead::QueryContext &, const stead::Bytes &data) const { return data; }

    void apply(const Added &event) { total += event.amount; }
    void apply(const Noted &event) { notes.push_back(event.text); }
    void apply(const Stamped &) { notes.push_back(std::to_string(std::time(nullptr))); }
};

STEAD_EXPORT(stead::Type<Probe>("")
    .command<&Probe::add>("add")
    .command<&Probe::note>("note")
    .command<&Probe::stamp>("stamp")
    .command<&Probe::inspect>("inspect")
    .command<&Probe::notify>("notify")
    .command<&Probe::answered>("answered")
    .command<&Probe::observe>("observe")
    .command<&Probe::remove>("remove")
    .command<&Probe::misbehave>("misbehave")
    .command<&Probe::count>("count")
    .command<&Probe::tag>("tag")
    .command<&Probe::untag>("untag")
    .command<&Probe::read_late>("read-late")
    .query<&Probe::look_up>("look-up")
    .query<&Probe::state>("state")
    .query<&Probe::echo>("echo")
    .query<&Probe::echo_bytes>("echo-bytes")
    .event<Added>("added")
    .event<Added>("increased")
    .event<Noted>("noted")
    .event<Stamped>("stamped"))
