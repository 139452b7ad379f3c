"""The check of deliveries must find each kind of fault."""

import unittest

from connectors.records import KEYS, Guarantee, Record, check_delivery, numbered
from connectors.waiting import Failure

SENT = list(numbered(0, 3 * KEYS))


def swapped(first: int, second: int) -> list[Record]:
    records = list(SENT)
    records[first], records[second] = records[second], records[first]
    return records


class CheckDelivery(unittest.TestCase):
    def refuses(self, found: list[Record], message: str, *guarantees: Guarantee) -> None:
        for guarantee in guarantees or Guarantee:
            with self.subTest(guarantee), self.assertRaisesRegex(Failure, message):
                check_delivery(SENT, found, guarantee)

    def test_keys_may_overtake_each_other(self) -> None:
        self.assertEqual(check_delivery(SENT, swapped(5, 6), Guarantee.ONCE), 0)

    def test_doubled_record_breaks_only_once(self) -> None:
        found = [*SENT, SENT[7]]
        self.refuses(found, r"1 doubled, such as \[7\]", Guarantee.ONCE)
        self.assertEqual(check_delivery(SENT, found, Guarantee.AT_LEAST_ONCE), 1)

    def test_lost_record_is_found(self) -> None:
        self.refuses(SENT[:7] + SENT[8:], r"1 lost, such as \[7\]")
        self.refuses(SENT[:-1], "1 lost")
        self.refuses([], "300 lost")

    def test_repetition_does_not_hide_a_loss(self) -> None:
        self.refuses([SENT[1], *SENT[1:]], r"1 lost, such as \[0\]")

    def test_swapped_records_of_a_key_are_found(self) -> None:
        self.refuses(swapped(5, 5 + KEYS), "1 out of order, .*5 after 105")

    def test_repetition_does_not_repair_the_order(self) -> None:
        self.refuses(swapped(5, 5 + KEYS) + SENT, "1 out of order")

    def test_changed_record_is_found(self) -> None:
        for change in ({"text": "other"}, {"key": "k1"}, {"serial": "0"}, {"further": 1}):
            self.refuses([SENT[0] | change, *SENT[1:]], "1 changed or never sent")

    def test_foreign_record_is_found(self) -> None:
        self.refuses([*SENT, *numbered(1000, 1001)], "1 changed or never sent")
