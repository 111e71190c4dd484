package blobstore

import (
	"slices"
	"sync"
	"time"
)

const (
	// minCachedList is the smallest encoded size, in bytes, at which a file list is worth caching. A list of a million
	// files takes seconds to decode.
	minCachedList = 1 << 20
	// listCacheIdle is how long the cache of file lists may go unused before it is emptied.
	listCacheIdle = 10 * time.Minute
)

// listCache caches large file lists in decoded form. Their encoded sizes add up to at most maxList bytes.
type listCache struct {
	mu    sync.Mutex // mu guards the fields below.
	lists map[File]*List
	bytes int64
	idle  *time.Timer
}

func (l *List) clone() *List { return &List{l.Root, slices.Clone(l.Files), slices.Clone(l.Kept)} }

// get returns a copy of the cached list that is stored in the given file, or nil if it is not cached.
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
