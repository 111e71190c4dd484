package cachebudget

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// caches has files of 100 bytes, which were used in the order of their names. The first letter of a
// name is that of its class, and "x" after it marks another disk.
type caches struct {
	names    []string
	listings int
}

func (c *caches) files() (files []File) {
	c.listings++
	for i, name := range c.names {
		files = append(files, File{Size: 100, Used: time.Unix(int64(i), 0), Class: Class(strings.Index("saup", name[:1])), OtherDisk: name[1] == 'x',
			Evict: func() bool {
				c.names = slices.DeleteFunc(c.names, func(n string) bool { return n == name })
				return true
			}})
	}
	return files
}

// disk returns a disk of 1000 bytes, of which 50 must stay free, with only these caches and other bytes.
func (c *caches) disk(other int64) machine.Faults {
	return machine.Faults{Space: func() (free, total int64) {
		_, local := sizes(c.files())
		c.listings--
		return 1000 - other - local, 1000
	}}
}

func TestEviction(t *testing.T) {
	for name, c := range map[string]struct {
		files                   string
		limit, min, other, need int64
		left                    string
	}{
		"everything fits":                      {files: "s1 s2 s3", limit: 400, need: 100, left: "s1 s2 s3"},
		"the oldest go, with a margin":         {files: "s1 s2 s3 s4", limit: 400, need: 100, left: "s3 s4"},
		"spare files go first":                 {files: "p1 u1 a1 s1 s2", limit: 450, left: "p1 u1 a1 s2"},
		"running work may exceed the limit":    {files: "p1 u1 a1 s1", limit: 100, need: 300, left: "p1 u1 a1"},
		"unique files alone may not":           {files: "u1 u2 u3 p1", limit: 200, left: "u2 u3 p1"},
		"the default is half of the space":     {files: "s1 s2 s3 s4 s5", other: 300, left: "s3 s4 s5"},
		"larger limits of single caches count": {files: "s1 s2 s3 s4 s5", min: 600, other: 300, left: "s1 s2 s3 s4 s5"},
		"the disk is smaller than the limit":   {files: "s1 s2 s3", limit: 5000, other: 600, need: 200, left: "s3"},
		"a full disk takes active files":       {files: "u1 a1 s1", limit: 5000, other: 650, need: 200, left: "u1"},
		"and then unique ones":                 {files: "p1 u1 u2 a1", limit: 5000, other: 550, need: 200, left: "p1 u2"},
		"but not in vain":                      {files: "p1 u1 a1 s1", limit: 5000, other: 550, need: 400, left: "p1 u1 a1"},
		"nor for other programs":               {files: "u1 s1", limit: 5000, other: 800, left: "u1"},
		"another disk does not help this one":  {files: "sx1 sx2 sx3 s1 s2", other: 700, left: "sx1 sx2 sx3 s2"},
		"but counts towards the limit":         {files: "sx1 sx2 s1", limit: 250, left: "sx2 s1"},
	} {
		all := &caches{names: strings.Fields(c.files)}
		b := &Budget{Limit: c.limit, MinLimit: c.min, Files: all.files, Faults: all.disk(c.other)}
		if c.need > 0 {
			b.MakeRoom(c.need)
		} else {
			b.Trim()
		}
		if left := strings.Join(all.names, " "); left != c.left {
			t.Errorf("%s: left %q, want %q", name, left, c.left)
		}
	}
}

// Files that arrive one by one never exceed the limit, and are listed seldom.
func TestSteadyGrowth(t *testing.T) {
	all := &caches{}
	b := &Budget{Dir: t.TempDir(), Limit: 10_000, Files: all.files}
	for i := range 1000 {
		b.MakeRoom(100)
		if all.names = append(all.names, "s"+time.Duration(i).String()); len(all.names) > 100 {
			t.Fatalf("%d bytes after %d files", 100*len(all.names), i+1)
		}
	}
	if all.listings > 100 {
		t.Errorf("%d listings for 1000 files", all.listings)
	}
	if used, limit := b.Usage(); used != int64(100*len(all.names)) || limit != 10_000 {
		t.Errorf("usage %d of %d with %d files", used, limit, len(all.names))
	}
}
