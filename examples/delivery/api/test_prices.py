import unittest

from prices import gross


class Prices(unittest.TestCase):
    def test_tax(self):
        self.assertEqual(gross(500), 600)
