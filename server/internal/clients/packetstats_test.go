package clients

import "testing"

func TestPacketStatsAreSummed(t *testing.T) {
	earlier, later, idle := newPacketStats(), newPacketStats(), newPacketStats()
	earlier.reply(2, 300, 1)
	earlier.reply(9, 20, 2)
	later.reply(4, 50, 3)
	earlier.received, idle.received = 2, 1
	want := packetStats{
		received:   3,
		sent:       3,
		latencies:  3,
		sum:        15,
		low:        2,
		high:       9,
		lastResp:   50,
		minResp:    20,
		maxResp:    300,
		lastRespAt: 3,
	}
	for _, order := range [][]packetStats{{earlier, later, idle}, {idle, later, earlier}} {
		sum := newPacketStats()
		for i := range order {
			sum.add(&order[i])
		}
		if sum != want {
			t.Errorf("the sum is %+v, want %+v", sum, want)
		}
	}
	if low, mean := want.minLatency(), want.avgLatency(); low != 2 || mean != 5 {
		t.Errorf("the least latency is %d and the mean %v, want 2 and 5", low, mean)
	}
	if low, mean := idle.minLatency(), idle.avgLatency(); low != 0 || mean != 0 {
		t.Errorf("without replies, the least latency is %d and the mean %v, want 0", low, mean)
	}
}
