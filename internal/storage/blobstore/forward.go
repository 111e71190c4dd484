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

// chunkDivisor is the factor by which forwarded chunks are smaller than ordinary ones. Each machine in a forwarding
// chain delays the file by one chunk, so smaller chunks reduce the total delay.
const chunkDivisor = 4

// forward streams a file to the next machine in a chain while the file is still arriving here (see follow.go). If the
// file has not started to arrive, forward waits for it. It returns ErrDiffers if the local download restarts from the
// beginning. The bytes are read back from disk, so a slow receiver does not slow down the machines before it.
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
		had = have
		if len(data) == 0 {
			select {
			case <-written:
				continue
			case <-time.After(2 * idleTimeout): // Wait longer than the receiver does, so that the receiver times out first.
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

// readAt reads up to n bytes at offset from a complete or partly received file, without verifying them. It also returns
// how many bytes of the file have arrived. It waits for any write in progress, so it returns the final bytes of a file
// only after the file has passed its hash check.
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
	defer file.Close() // Ignore the error: the file was only read.
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	have = min(info.Size(), f.Size)
	// Allocate a new buffer each time, because gRPC may still use it after Send returns.
	data = make([]byte, min(n, max(have-offset, 0)))
	_, err = file.ReadAt(data, offset)
	return data, have, err
}

// signal broadcasts an event to all goroutines that wait for it. The zero value is ready to use.
type signal struct {
	mu   sync.Mutex
	wake chan struct{} // wake is closed by the next event. It is nil while no goroutine is waiting.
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
