// The workflow of src/lib.rs in C++.

#include <stead/workflow.hpp>

using namespace std::chrono_literals;

constexpr auto url = "https://example.com/";

struct Order {
    std::string item;
    STEAD_FIELDS(Order, item)
};

STEAD_EXPORT(stead::Workflow<Order>("", {
    {.name = "approve"},
    {
        .name = "reserve",
        .action = [](auto &order) { return stead::Message{"stock/" + order.input.item, "reserve", stead::json(order.id)}; },
        .undo = [](auto &order) { return stead::Message{"stock/" + order.input.item, "release"}; },
        .time_limit = 2s,
    },
    {.name = "pause", .action = [](auto &) { return 1s; }},
    {
        .name = "charge",
        .action = [](auto &order) { return stead::HttpRequest{"PUT", url, order.result("reserve")}; },
        .undo = [](auto &order) { return stead::HttpRequest{"DELETE", url, order.result("reserve")}; },
        .time_limit = 5s,
    },
}))
