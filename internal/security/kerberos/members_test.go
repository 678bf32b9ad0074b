package kerberos

import "testing"

func TestMemberService(t *testing.T) {
	for _, tt := range [][3]string{
		{"zkquorum/localhost", "zk1", "zkquorum/localhost"},
		{"zkquorum/localhost@EXAMPLE.COM", "zk1", "zkquorum/localhost"},
		{"zkquorum/_HOST", "ZK1.example.com", "zkquorum/zk1.example.com"},
	} {
		if got := MemberService(tt[0], tt[1]); got != tt[2] {
			t.Errorf("%s for %s: %s, want %s", tt[0], tt[1], got, tt[2])
		}
	}
}

func TestCheckMember(t *testing.T) {
	hosts := []string{"zk1.example.com", "zk2.example.com"}
	for _, tt := range []struct {
		client Principal
		want   string
	}{
		{zk1, ""},
		{Principal{"zkquorum", "zk2.example.com", "EXAMPLE.COM"}, ""},
		{alice, "has no host"},
		{Principal{"zkquorum", "zk2.example.com", "FOREIGN"}, "in the realm EXAMPLE.COM"},
		{Principal{"zkquorum", "ZK2.example.com", "EXAMPLE.COM"}, "hosts zk1.example.com, zk2.example.com"},
		{Principal{"zkquorum", "zk3.example.com", "EXAMPLE.COM"}, "hosts zk1.example.com"},
	} {
		checkError(t, CheckMember(tt.client, zk1, hosts), tt.want)
	}
}
