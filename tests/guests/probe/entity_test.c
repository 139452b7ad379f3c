// Collections in the native tests of the SDK for C and C++. This file tests both probes.

#include <stead/test.h>

int main(int count, char **) {
    // With an argument, the program must abort.
    if (count > 1) stead_when("read-late", NULL);

    const char *counting = "{\"key\": \"a\", \"amount\": \"-9223372036854775808\"}";
    STEAD_EXPECT(stead_when("count", counting).reply, "\"none\"");
    stead_test_collections = "{\"counts\": {\"a\": 9223372036854775807}, \"notes\": {\"a\": null}, \"tags\": {\"a\": [\"x\"]}}";
    stead_test_outcome outcome = stead_when("count", counting);
    STEAD_EXPECT(outcome.reply, "\"9223372036854775807\"");
    STEAD_EXPECT(outcome.effects, "[{\"update-collection\":{\"collection\":\"counts\",\"key\":\"a\",\"increment\":-9223372036854775808}}]");
    STEAD_EXPECT(stead_when("look-up", "{\"key\": \"a\"}").reply, "{\"flag\":null,\"note\":null,\"tags\":[\"x\"],\"scores\":{}}");

    // A key doesn't end at U+0000.
    outcome = stead_when("count", "{\"key\": \"a\\u0000b\", \"amount\": \"1\"}");
    STEAD_EXPECT(outcome.reply, "\"none\"");
    STEAD_EXPECT(outcome.effects, "[{\"update-collection\":{\"collection\":\"counts\",\"key\":\"a\\u0000b\",\"increment\":1}}]");
}
