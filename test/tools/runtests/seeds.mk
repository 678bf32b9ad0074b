# The fixed seeds of "make release-check". "make explore" appends those that have failed.
# "make test-long" runs the simulator's seeds up to 1000.
GATE_SEEDS_sim += 1001..1100
GATE_SEEDS_chaos += 1..6
GATE_SEEDS_sim += 866481577
GATE_SEEDS_sim += 68039361
GATE_SEEDS_sim += 144162290
GATE_SEEDS_sim += 146136478
GATE_SEEDS_sim += 910189
GATE_SEEDS_sim += 462904230
GATE_SEEDS_sim += 463502640
GATE_SEEDS_sim += 465161550
