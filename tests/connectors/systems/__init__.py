"""One driver for each system. A module's `DRIVERS` lists its drivers."""

import importlib

from connectors.driver import Driver

MODULES = ("kafka", "nats", "mqtt", "postgres", "parquet")


def load(selected: list[str]) -> list[type[Driver]]:
    """The drivers with these names, or all. A module's name selects all of its drivers."""
    drivers: list[type[Driver]] = []
    for name in selected or MODULES:
        module = name.split("-")[0]
        offered = importlib.import_module(f"{__name__}.{module}").DRIVERS if module in MODULES else []
        found = [driver for driver in offered if name in (module, driver.name)]
        if not found:
            raise SystemExit(f"unknown system '{name}'; the systems are: {', '.join(MODULES)}")
        drivers += found
    return drivers
