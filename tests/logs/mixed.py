"""Prints so many lines as four programs write them. The two kinds of JSON disagree about the types of `level` and `user`.

Each line has its number as `#N#`. Of 20 lines, five are a stack trace; every 10,000th has 300 kB.
"""

import sys


def line(number):
    mark, place = f"#{number}#", number % 20
    if number % 10_000 == 0:
        return f'{{"level":30,"msg":"{mark} {"large " * 50_000}"}}'
    if place < 5:
        return f'{{"level":30,"time":{1767225600000 + number},"user":{number % 97},"path":"/api/cart","msg":"{mark} request served"}}'
    if place < 10:
        return f'{{"level":"ERROR","user":{{"name":"u{number % 89}"}},"status":503,"msg":"{mark} payment failed"}}'
    if place < 15:
        return f'level=warn msg="{mark} slow query" status=200 ms={number % 397}'
    return f"java.lang.IllegalStateException: {mark}" if place == 15 else f"\tat shop.Cart.add(Cart.java:{mark})"


if __name__ == "__main__":
    sys.stdout.writelines(f"{line(number)}\n" for number in range(int(sys.argv[1])))
