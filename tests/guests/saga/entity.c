// The workflow of src/lib.rs in C.

#include <stead/workflow.h>

static const char URL[] = "https://example.com/";

STEAD_STRUCT(Order, (stead_string, item));

static const char *stock(const Order *order) { return stead_format("stock/%s", order->item); }

static stead_action reserve(const stead_progress *order) {
    return (stead_action){.message = {stock(order->input), "reserve", STEAD_JSON(stead_string, order->id)}};
}

static stead_action release(const stead_progress *order) { return (stead_action){.message = {stock(order->input), "release"}}; }
static stead_action pause(const stead_progress *) { return (stead_action){.wait_ms = 1000}; }
static stead_action charge(const stead_progress *order) { return (stead_action){.request = {"PUT", URL, stead_step_result(order, "reserve")}}; }
static stead_action refund(const stead_progress *order) { return (stead_action){.request = {"DELETE", URL, stead_step_result(order, "reserve")}}; }

STEAD_EXPORT_WORKFLOW(Order, "",
    {"approve"},
    {"reserve", reserve, .undo = release, .time_limit_ms = 2000},
    {"pause", pause},
    {"charge", charge, .undo = refund, .time_limit_ms = 5000})
