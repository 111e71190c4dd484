package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
)

// steps detects completed training steps by following the audit logs of a cluster's workers.
type steps struct {
	cluster *localcluster.Cluster
	read    map[string]int64 // read maps each audit log to the number of bytes already read.
}

// generation reads the new audit entries, and returns the highest generation among their steps, or 0 if there are none.
// A job starts a new generation whenever its set of workers changes.
func (s *steps) generation() (latest uint64, err error) {
	err = s.next(func(g uint64) { latest = max(latest, g) })
	return latest, err
}

// await waits until a worker completes a step in a later generation than the given one. A job starts a new generation
// whenever its set of workers changes.
func (s *steps) await(ctx context.Context, after uint64) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for {
		found := false
		if err := s.next(func(g uint64) { found = found || g > after }); err != nil || found {
			return err
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the benchmark gave up waiting for the next training step of its job (%w)", ctx.Err())
		}
	}
}

// next calls f with the generation of every step that a worker has finished since the last call.
func (s *steps) next(f func(generation uint64)) error {
	if s.read == nil {
		s.read = map[string]int64{}
	}
	for _, p := range s.cluster.Processes() {
		if !strings.HasPrefix(p.Name, "w") {
			continue
		}
		if err := s.follow(s.cluster.Audit(p.Name), f); err != nil {
			return err
		}
	}
	return nil
}

func (s *steps) follow(path string, f func(generation uint64)) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.Seek(s.read[path], io.SeekStart); err != nil {
		return err
	}
	text, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1] // Leave an incomplete last line for the next call.
	s.read[path] += int64(len(text))
	for line := range bytes.Lines(text) {
		var l struct {
			Committed *struct {
				Generation uint64 `json:"gen"`
			} `json:"committed"`
		}
		if bytes.HasPrefix(line, []byte(`{"committed"`)) && json.Unmarshal(line, &l) == nil && l.Committed != nil {
			f(l.Committed.Generation)
		}
	}
	return nil
}
