package lru

import "testing"

func TestLeastRecentlyUsedGoesFirst(t *testing.T) {
	c := New[string, int](10)
	c.Add("a", 1, 4)
	c.Add("b", 2, 4)
	if got := c.Add("a", 9, 4); got != 1 {
		t.Errorf("a became %d", got)
	}
	c.Add("c", 3, 4)
	for key, want := range map[string]bool{"a": true, "b": false, "c": true} {
		if _, ok := c.Get(key); ok != want {
			t.Errorf("%s is cached: %v", key, ok)
		}
	}
	if got, ok := c.Take("c"); got != 3 || !ok || c.cost != 4 {
		t.Errorf("took %d, %v, and left a cost of %d", got, ok, c.cost)
	}
	c.Add("too large", 4, 11)
	if c.cost != 0 || len(c.items) != 0 {
		t.Errorf("%d values are left", len(c.items))
	}
}
