"""Sends the flights to a node, and compares what it made of them with an independent computation.

Usage: check.py DIRECTORY_OF_THE_DATA_SET STEAD_PROGRAM [NUMBER_OF_FLIGHTS]

With FLIGHTS_BY_MINUTE=N, only the first N flights are sent minute by minute, and the others day by day.
"""

import csv
import datetime
import http.client
import io
import json
import multiprocessing
import os
import pathlib
import sqlite3
import subprocess
import sys
import tempfile
import time
import urllib.parse
import zipfile

ALARM_ABOVE = 60  # minutes of delay
WINDOW_MS = 10 * 60_000
DAY_MS = 86_400_000
ALARMS = 3
TIMEOUT = 120  # seconds until the view must have everything


def read_flights(directory):
    """The carrier, the scheduled time in milliseconds, and the delay of each flight that left, by time."""
    with zipfile.ZipFile(directory / "flights.csv.zip") as archive:
        text = io.TextIOWrapper(archive.open("flights.csv"), "utf-8")
        flights = []
        for row in csv.DictReader(text):
            if row["dep_delay"] in ("", "NA"):
                continue
            date = [int(row[part]) for part in ("year", "month", "day", "hour", "minute")]
            at = datetime.datetime(*date, tzinfo=datetime.timezone.utc)
            flights.append((row["carrier"], int(at.timestamp()) * 1000, int(float(row["dep_delay"]))))
    flights.sort(key=lambda flight: flight[1])
    return flights


def batches_of(flights, by_minute):
    """The times and delays of each carrier's flights: a batch for each minute, and later one for each day."""
    carriers = {}
    for number, (carrier, at, delay) in enumerate(flights):
        batches = carriers.setdefault(carrier, [])
        span_ms = 60_000 if number < by_minute else DAY_MS
        if not batches or batches[-1][-1][0] // span_ms != at // span_ms:
            batches.append([])
        batches[-1].append((at, delay))
    return carriers


def send(task):
    """Sends the flights of a carrier in order, each batch under an idempotency key."""
    carrier, batches = task
    ingress = urllib.parse.urlsplit(os.environ["STEAD_INGRESS"])
    connection = http.client.HTTPConnection(ingress.hostname, ingress.port)

    def post(path, key, body):
        headers = {"content-type": "application/json", "idempotency-key": key}
        connection.request("POST", path, json.dumps(body), headers)
        response = connection.getresponse()
        text = response.read()
        assert response.status in (200, 204), (response.status, text)

    post(f"/entities/sensor/{carrier}/configure", "configure", {"alarm_above": ALARM_ABOVE})
    for batch in batches:
        readings = [{"at_ms": at, "value": delay} for at, delay in batch]
        post(f"/sensors/{carrier}/readings", str(batch[0][0]), {"readings": readings})
    return len(batches)


def expected_hours(flights, names):
    """The flights and their delays by airline and hour, computed by SQLite."""
    database = sqlite3.connect(":memory:")
    database.execute("create table flights (carrier, at, delay)")
    database.executemany("insert into flights values (?, ?, ?)", flights)
    database.execute("create table names (carrier, name)")
    database.executemany("insert into names values (?, ?)", names.items())
    return database.execute(
        "select name, at / 3600000, count(*), sum(delay) from flights join names using (carrier)"
        " group by 1, 2 order by 1, 2"
    ).fetchall()


def expected_incidents(carriers, names):
    """How often three alarms within ten minutes opened an incident, and with how many alarms. Nobody resolves them, so
    each airline has one at most."""
    incidents = []
    for carrier, batches in carriers.items():
        is_alarmed, alarms = False, []
        for at, delay in (batch[-1] for batch in batches):
            was_alarmed, is_alarmed = is_alarmed, delay > ALARM_ABOVE
            if not is_alarmed or was_alarmed:
                continue
            alarms = [alarm for alarm in alarms if alarm > at - WINDOW_MS] + [at]
            if len(alarms) >= ALARMS:
                incidents.append((names[carrier], 1, len(alarms)))
                break
    return sorted(incidents)


def query(stead, sql):
    output = subprocess.run([stead, "sql", "delays", sql, "--json"], capture_output=True, text=True)
    assert output.returncode == 0, output.stderr
    return [tuple(row.values()) for row in json.loads(output.stdout)]


def main():
    directory, stead = pathlib.Path(sys.argv[1]), sys.argv[2]
    with open(directory / "airlines.csv", encoding="utf-8") as file:
        names = {row["carrier"]: row["name"] for row in csv.DictReader(file)}
    flights = read_flights(directory)
    if len(sys.argv) > 3:
        flights = flights[: int(sys.argv[3])]
    carriers = batches_of(flights, int(os.environ.get("FLIGHTS_BY_MINUTE", len(flights))))

    rows = ", ".join("('{}', '{}')".format(code, name.replace("'", "''")) for code, name in names.items())
    definition = (pathlib.Path(__file__).parent / "delays.sql").read_text().replace("AIRLINES)", rows + ")")
    with tempfile.TemporaryDirectory() as scratch:
        file = pathlib.Path(scratch) / "delays.sql"
        file.write_text(definition)
        subprocess.run([stead, "deploy", str(file)], check=True)

    start = time.monotonic()
    with multiprocessing.Pool(len(carriers)) as pool:
        commands = sum(pool.map(send, carriers.items(), chunksize=1))
    seconds = time.monotonic() - start
    print(f"{len(flights)} flights sent with {commands} commands in {seconds:.0f} s")

    hours, incidents = expected_hours(flights, names), expected_incidents(carriers, names)
    deadline = time.monotonic() + TIMEOUT
    found_incidents, total = None, None
    while (found_incidents, total) != (incidents, [(len(flights),)]):
        assert time.monotonic() < deadline, (found_incidents, incidents, total, len(flights))
        time.sleep(0.2)
        found_incidents = query(stead, "select airline, opened, alarms from incidents order by 1")
        total = query(stead, "select sum(flights) from hours")
    found_hours = []
    for name in sorted(names.values()):
        text = name.replace("'", "''")
        sql = f"select airline, hour, flights, delay from hours where airline = '{text}' order by hour"
        found_hours += query(stead, sql)
    assert found_hours == hours, "the view differs from the independent computation"
    print(f"{len(hours)} hours and {len(incidents)} incidents are equal to the independent computation")


if __name__ == "__main__":
    main()
