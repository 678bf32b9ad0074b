"""Runs each line of the standard input as a statement of ClickHouse, and prints one line for it.

Arguments: a directory for the data, and a configuration file.
"""
import sys

import chdb

session = chdb.connect(f"{sys.argv[1]}?config-file={sys.argv[2]}")
for statement in sys.stdin:
    try:
        result = session.query(statement, "TSV").bytes().decode()
    except Exception as error:
        result = f"error: {error}"
    print(" ".join(result.split()), flush=True)
session.close()
