# Builds the C and C++ files in src/ into build/module.wasm. `make test` runs each file in test/ natively.

SDK := $(dir $(lastword $(MAKEFILE_LIST)))
WASM_CLANG ?= $(shell command -v clang-19 || echo clang)
CPPFLAGS += -I$(SDK)include -Wall -MMD -MP
CFLAGS += -std=c23
CXXFLAGS += -std=c++23 -fno-exceptions

SOURCES := $(wildcard src/*.c src/*.cpp $(SDK)src/*.c)
TESTS := $(wildcard test/*.c test/*.cpp)
LINK := $(WASM_CLANG) $(if $(filter %.cpp,$(SOURCES) $(TESTS)),--driver-mode=g++)
COMPILE = mkdir -p $(@D) && $(WASM_CLANG) $(CPPFLAGS) $(if $(filter %.c,$<),$(CFLAGS),$(CXXFLAGS)) -c $< -o $@

# With the stack at the start of the memory, an overflow traps instead of overwriting data.
build/module.wasm: $(SOURCES:%=build/wasm/%.o)
	$(LINK) --target=wasm32-wasi -mexec-model=reactor -Wl,--stack-first,-z,stack-size=131072,--strip-debug $^ -o $@

build/wasm/%.o: %
	$(COMPILE) --target=wasm32-wasi -O2

build/native/%.o: %
	$(COMPILE) -g $(TEST_FLAGS)

build/native/%.run: build/native/%.o $(SOURCES:%=build/native/%.o)
	$(LINK) $(TEST_FLAGS) $^ -o $@

test: $(TESTS:%=build/native/%.run)
	for test in $^; do $$test || exit; done

.PHONY: test
.SECONDARY:
MAKEFLAGS += --no-builtin-rules
-include $(foreach target,wasm native,$(patsubst %,build/$(target)/%.d,$(SOURCES) $(TESTS)))
