package autogrow

import (
	"testing"
	"time"
)

func TestRefusals(t *testing.T) {
	var r refusals
	a, now := attempt{volume: "v", claimVersion: "1", size: 1}, time.Now()
	tries := 0
	for range 3600 { // a pass each second
		if _, waits := r.find(a, now); !waits {
			r.add(a, nil, now)
			tries++
		}
		now = now.Add(time.Second)
	}
	if tries != 17 { // after 0, 5, 15, 35, 75, 155 and 315 seconds, then every 300
		t.Errorf("%d tries in an hour", tries)
	}
	for _, other := range []attempt{{"w", "1", 1}, {"v", "2", 1}, {"v", "1", 2}} {
		if _, waits := r.find(other, now); waits {
			t.Errorf("%+v waits for the refusal of %+v", other, a)
		}
	}
}
