package blobstore

import (
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/slowlink"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// chunkDivisor makes the chunks of a chain smaller than others, because each machine delays the file by one chunk.
const chunkDivisor = 4

// forward sends a file while it arrives, to a machine that follows this one (follow.go). It waits for a file
// that has not begun to arrive, and returns ErrDiffers if the file begins again. The bytes come from the disk,
// so a slow follower holds up nobody before it.
func (s *Store) forward(p *pb.FilePart, stream pb.Files_FetchServer) error {
	f, link := FileOf(p), slowlink.NewMeter()
	if err := f.check(); err != nil {
		return err
	}
	for offset, had := max(p.GetHave(), 0), int64(0); offset < f.Size; {
		written := s.written.next()
		data, have, err := s.readAt(f, offset, link.Chunk()/chunkDivisor)
		switch {
		case err != nil && (had > 0 || !errors.Is(err, fs.ErrNotExist)):
			return err
		case have < had:
			return ErrDiffers
		}
		if had = have; len(data) == 0 {
			select {
			case <-written:
				continue
			case <-time.After(2 * idleTimeout): // the follower gives up first
				return nil
			case <-stream.Context().Done():
				return nil
			}
		}
		if err := stream.Send(&pb.FileChunk{Sha256: p.GetSha256(), Size: f.Size, Offset: offset, Data: data}); err != nil {
			return err
		}
		link.Add(len(data))
		offset += int64(len(data))
	}
	return nil
}

// readAt returns up to n bytes of a file or of its part, unverified, and how many are here. It waits for a
// write in progress, so the last bytes of a part are read only after its check.
func (s *Store) readAt(f File, offset, n int64) (data []byte, have int64, err error) {
	if !s.HasFile(f) {
		defer s.lockFile(f)()
	}
	file, err := s.OpenUnverified(f)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = atomicfile.Open(s.path("parts", f.SHA256))
	}
	if err != nil {
		return nil, 0, err
	}
	defer file.Close() // read only: nothing can be lost
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	have = min(info.Size(), f.Size)
	data = make([]byte, min(n, max(have-offset, 0))) // gRPC may use it after Send
	_, err = file.ReadAt(data, offset)
	return data, have, err
}

// signal wakes all who wait for an event. Its zero value is ready.
type signal struct {
	mu   sync.Mutex
	wake chan struct{} // nil while nobody waits
}

// next returns a channel that the next call of fire closes.
func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wake == nil {
		s.wake = make(chan struct{})
	}
	return s.wake
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wake != nil {
		close(s.wake)
		s.wake = nil
	}
}
