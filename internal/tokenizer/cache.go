package tokenizer

import (
	"io/fs"
	"maps"
	"sync"
)

// Cache keeps the tokenizer that it loaded last. Building a large vocabulary takes tenths of a second, and several
// stages of one command need the same tokenizer. A nil Cache keeps nothing. A Cache is safe for concurrent use.
type Cache struct {
	mu   sync.Mutex // mu guards last.
	last *Tokenizer
}

// Load is like the function [Load]. It always reads the files, but does not build the tokenizer again if they have the
// same content as last time.
func (c *Cache) Load(folder fs.FS) (*Tokenizer, error) {
	if c == nil {
		return Load(folder)
	}
	files, err := readFolder(folder)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || !maps.Equal(files, c.last.config.files) {
		c.last, err = FromFiles(files)
	}
	return c.last, err
}
