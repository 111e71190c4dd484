package serve

import (
	"context"
	"io/fs"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// pollInterval is how often the model file is checked for changes.
const pollInterval = time.Second

// load opens the model.
func (s *Server) load(ctx context.Context) (_ *instance, err error) {
	defer panics.Catch(&err)
	s.loaded = s.stat() // Stat the file before reading it, so that a change during the load triggers another reload.
	m, err := s.conf.Open(ctx)
	if err != nil {
		return nil, err
	}
	in, err := newInstance(m, &s.conf, s.stats.batches, s.images)
	if err != nil {
		m.Close()
	}
	return in, err
}

// reload loads the model again, and routes all new requests to it. If loading fails, the server keeps the old model.
func (s *Server) reload(ctx context.Context) {
	in, err := s.load(ctx)
	if err != nil {
		s.stats.failedReloads.Add(1)
		s.conf.Log.Printf("reload failed, so the previous model stays: %v", err)
		return
	}
	s.swap(in)
	s.stats.reloads.Add(1)
	s.conf.Log.Printf("reloaded %s, sha256 %s", s.conf.Name, in.SHA256())
}

// swap makes the given model the one that serves new requests. The previous model is closed when its last request has
// ended.
func (s *Server) swap(next *instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.current; old != nil {
		s.retiring.Go(func() {
			old.users.Wait()
			old.Close()
		})
	}
	s.current = next
}

// acquire returns the current model, or nil if the server is closed. The caller must call users.Done on the result when
// it has finished with the model.
func (s *Server) acquire() *instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		s.current.users.Add(1)
	}
	return s.current
}

// watch reloads the model whenever it receives a signal, and when the model file changes. It waits until the file has
// stayed the same for one poll interval, so that it does not read a file that is still being copied.
func (s *Server) watch(ctx context.Context, reloads <-chan os.Signal) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for previous := s.loaded; ; {
		select {
		case <-ctx.Done():
			return
		case <-reloads:
			s.reload(ctx)
		case <-ticker.C:
			now := s.stat()
			if digest.SameFile(now, previous) && !digest.SameFile(now, s.loaded) {
				s.reload(ctx)
			}
			previous = now
		}
	}
}

// stat returns the FileInfo of the watched model file, or nil if there is no such file.
func (s *Server) stat() fs.FileInfo {
	info, err := os.Stat(s.conf.File)
	if err != nil {
		return nil
	}
	return info
}
