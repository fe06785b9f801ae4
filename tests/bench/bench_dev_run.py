"""Times `writ dev run -- true` and a test's new account, against the start of the binary alone.

WRIT_BIN=target/dist/writ python3 tests/bench/bench_dev_run.py
"""

import os
import statistics
import subprocess
import sys
import time

WRIT = os.environ.get("WRIT_BIN", "writ")


def median_ms(runs: int, *words: str) -> float:
    def once() -> float:
        began = time.monotonic()
        subprocess.run([WRIT, *words], capture_output=True, check=True)
        return 1000 * (time.monotonic() - began)

    return statistics.median(once() for _ in range(runs))


def show(runs: int, *words: str) -> None:
    own, bare = median_ms(runs, *words), median_ms(20, "version")
    print(
        f"writ {' '.join(words)}: {own:.0f} ms, {own / bare:.1f} times `writ version`", flush=True
    )


if "WRIT_DEV_DIR" in os.environ:
    show(100, "dev", "account")
else:
    show(10, "dev", "run", "--", "true")
    subprocess.run([WRIT, "dev", "run", "--", sys.executable, __file__], check=True)
