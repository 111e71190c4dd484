package blobstore

import (
	"slices"
	"sync"
	"time"
)

const (
	// minCachedList is the size in bytes from which a list is worth keeping. One of a million files takes seconds to decode.
	minCachedList = 1 << 20
	// listCacheIdle is the time without a use after which the cache is emptied.
	listCacheIdle = 10 * time.Minute
)

// listCache keeps large lists decoded, up to maxList bytes of their text.
type listCache struct {
	mu    sync.Mutex // guards what follows
	lists map[File]*List
	bytes int64
	idle  *time.Timer
}

func (l *List) clone() *List { return &List{l.Root, slices.Clone(l.Files)} }

// get returns a copy of a list, or nil.
func (c *listCache) get(f File) *List {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lists[f] == nil {
		return nil
	}
	c.idle.Reset(listCacheIdle)
	return c.lists[f].clone()
}

func (c *listCache) put(f File, l *List) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.Size < minCachedList || c.lists[f] != nil {
		return
	}
	if c.lists == nil || c.bytes+f.Size > maxList {
		c.lists, c.bytes = map[File]*List{}, 0
	}
	c.lists[f] = l.clone()
	c.bytes += f.Size

	if c.idle == nil {
		c.idle = time.AfterFunc(listCacheIdle, c.empty)
	}
	c.idle.Reset(listCacheIdle)
}

func (c *listCache) empty() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lists = nil
}
