"""Tests of `stead-connect` against real servers. README.md describes them."""
