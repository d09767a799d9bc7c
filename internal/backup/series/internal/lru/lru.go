// Package lru is a cache that is bounded by the sum of the costs of its values. It is safe for concurrent use.
package lru

import (
	"container/list"
	"sync"
)

// Cache drops the values that were used least recently.
type Cache[K comparable, V any] struct {
	limit int

	mu    sync.Mutex
	cost  int
	order list.List // of item, the most recent first
	items map[K]*list.Element
}

type item[K comparable, V any] struct {
	key   K
	value V
	cost  int
}

// New returns an empty cache.
func New[K comparable, V any](limit int) *Cache[K, V] {
	return &Cache[K, V]{limit: limit, items: map[K]*list.Element{}}
}

// Get finds a value.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.items[key]
	if !ok {
		return value, false
	}
	c.order.MoveToFront(e)
	return e.Value.(item[K, V]).value, true
}

// Add stores a value unless the key has one. It returns the value that the key has then.
func (c *Cache[K, V]) Add(key K, value V, cost int) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.items[key]; ok {
		c.order.MoveToFront(e)
		return e.Value.(item[K, V]).value
	}
	c.items[key] = c.order.PushFront(item[K, V]{key, value, cost})
	for c.cost += cost; c.cost > c.limit; {
		c.removeLocked(c.order.Back())
	}
	return value
}

// Take finds a value, and removes it.
func (c *Cache[K, V]) Take(key K) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.items[key]
	if !ok {
		return value, false
	}
	return c.removeLocked(e), true
}

func (c *Cache[K, V]) removeLocked(e *list.Element) V {
	removed := c.order.Remove(e).(item[K, V])
	delete(c.items, removed.key)
	c.cost -= removed.cost
	return removed.value
}
