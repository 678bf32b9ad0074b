package gateway

import "testing"

func TestReservationAboveLimit(t *testing.T) {
	u := newResponseLimit(1000, nil)
	r := &reservation{conn: u.open(nil)}
	if err := r.take(t.Context(), 5000); err != nil {
		t.Fatal(err)
	}
	part := r.split(3000)
	r.done()
	part.done()
	if u.used != 0 {
		t.Errorf("%d bytes are in use after the release", u.used)
	}
}
