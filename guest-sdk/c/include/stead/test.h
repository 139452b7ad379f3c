// Tests the exported entity type natively, without a node and without WebAssembly.
#pragma once

#include "../stead.h"

#ifdef __cplusplus
extern "C" {
#endif

// What a request has produced. Events and effects are lists such as [{"incremented":{"by":2}}].
typedef struct {
    stead_json events, effects;
    const char *reply;
    stead_deletion deletion;
    // The status is 0 unless the request was rejected.
    stead_rejection rejection;
} stead_test_outcome;

// Starts with a new entity, which has a list of events.
void stead_given(stead_json events);
// Sends a command or query. Afterwards, a replay and a restored snapshot must lead to the same state.
stead_test_outcome stead_when(const char *name, const char *body);

// A test can set these.
extern uint64_t stead_test_now_ms;
extern stead_sender stead_test_sender;
extern const char *stead_test_subject;
extern stead_json stead_test_claims;
// What the entity reads, as in {"likes": {"tea": 3}}. Updates are among the effects, and don't change these values.
extern stead_json stead_test_collections;

// Ends the program unless two texts are equal.
#define STEAD_EXPECT(found, expected) stead_expect(found, expected, __FILE__, __LINE__)
void stead_expect(const char *found, const char *expected, const char *file, int line);

#ifdef __cplusplus
}
#endif
