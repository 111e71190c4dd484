package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Machines that need the same large files at the same time form a chain. Each machine follows its predecessor, which
// forwards the bytes while it is still receiving them (see forward.go). Every network link then carries only one copy,
// and all machines finish at about the same time:
//
//	coordinator -> w1 -> w2 -> w3
//
// When a source fails, its follower bypasses it, and the machines further down the chain are not affected:
//
//	if the source            then its follower
//	is gone                  continues from the next source
//	stalls or is slow        continues from the next source, once that has proved faster
//	sends wrong bytes        restarts the file from the next source
//	received wrong bytes     restarts the file from the same source
//
// If nothing arrives for idleTimeout, a follower leaves the chain and asks the machines that have the complete file.

const (
	// Only files of at least minFollowed bytes are passed along the chain of machines, and only the maxFollowed largest
	// of them. All other files are fetched in batches.
	minFollowed = 256 << 10
	maxFollowed = 256
	// raceEvery is the interval at which a transfer's progress is checked, to decide whether to try another source.
	raceEvery = 5 * time.Second
	// raceTime is how long an alternative source gets to send data when its speed is measured.
	raceTime = time.Second
	// stallBytes is the threshold for detecting a stalled transfer. A transfer counts as stalled once it has paused for
	// as long as it would take to receive this many bytes at its average speed. Shorter pauses are normal on a slow
	// link, where a single chunk or a speed measurement can cause them.
	stallBytes = 256 << 10
)

// errOutrun cancels a transfer because another source has proved faster.
var errOutrun = errors.New("the download was switched to another machine, which sends faster")

// largest selects the large files that machines forward to each other in a chain. It sorts them by descending size, so
// that all machines fetch them in the same order.
func largest(files []File) []File {
	files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Size < minFollowed })
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Compare(b.Size, a.Size) })
	return files[:min(len(files), maxFollowed)]
}

// chained downloads the missing or damaged files on a machine that is part of a forwarding chain. It gets the large
// files from its predecessor in the chain, and then fetches the rest in batches.
func (f *fetcher) chained(ctx context.Context, files []File) error {
	missing, err := f.store.expect(ctx, files)
	if err != nil {
		return err
	}
	defer f.store.release(files)
	for _, file := range largest(files) {
		if err := f.follow(ctx, file); err != nil {
			return err
		}
	}
	return errors.Join(f.fetchRoundRobin(ctx, f.store.Missing(missing)), f.store.syncNames())
}

// follow downloads a file from the nearest predecessor in the forwarding chain, and removes predecessors that fail. If
// none is left, it falls back to the machines that may have the complete file.
func (f *fetcher) follow(ctx context.Context, file File) error {
	defer f.store.sums.received(file)
	for restarted := false; len(f.upstream) > 0 && !f.store.HasFile(file); {
		switch err := f.followFirst(ctx, file); {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, ErrFull):
			return err
		case f.store.HasFile(file):
		case status.Code(err) == codes.Aborted && !restarted:
			f.store.restart(file)
			restarted = true
		case errors.Is(err, errIdle):
			f.upstream = nil
		default:
			f.upstream, restarted = f.upstream[1:], false
		}
	}
	return f.fetchRoundRobin(ctx, f.store.Missing([]File{file}))
}

// followFirst downloads a file from the nearest predecessor in the forwarding chain. It returns errOutrun if the next
// available source proves faster.
func (f *fetcher) followFirst(ctx context.Context, file File) error {
	var racing sync.WaitGroup
	defer racing.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if rivals := slices.Concat(f.upstream[1:], f.from); len(rivals) > 0 {
		racing.Go(func() { cancel(f.race(ctx, file, rivals[0])) })
	}
	return f.upstream[0].follow(ctx, file, f.store.arrived(file), func(c *pb.FileChunk) error {
		return f.store.write(ctx, file, c.GetOffset(), c.GetData())
	})
}

// race watches the download of a file, and returns errOutrun once an alternative source, the rival, sends at least
// twice as fast as the current one.
//
// It asks the rival only for bytes that the current source would deliver 2*raceEvery or more from now. In a healthy
// chain the rival has not received those bytes either, so the measurement causes no traffic. The intervals between
// measurements grow, unless the download has stalled.
func (f *fetcher) race(ctx context.Context, file File, rival Source) error {
	var next time.Time
	began, moved, first := time.Now(), time.Now(), f.store.arrived(file)
	for {
		before := f.store.arrived(file)
		if err := ctxtime.Sleep(ctx, raceEvery); err != nil {
			return err
		}
		have := f.store.arrived(file)
		if have != before {
			moved = time.Now()
		}
		ahead := have + 2*(have-before)
		still := have == before && (have <= first || float64(have-first)*time.Since(moved).Seconds() >= stallBytes*moved.Sub(began).Seconds())
		if have < before || ahead >= file.Size || !still && time.Now().Before(next) {
			continue
		}
		// Compare how many bytes each machine delivers. The current source gets twice as much time as the alternative
		// source.
		ends := time.Now().Add(2 * raceTime)
		sent := rival.sample(ctx, file, ahead)
		if err := ctxtime.Sleep(ctx, time.Until(ends)); err != nil {
			return err
		}
		if now := f.store.arrived(file); now >= have && now-have < sent {
			return errOutrun
		}
		if !still {
			next = time.Now().Add(2 * time.Since(began))
		}
	}
}

// sample measures the machine's speed. It returns how many bytes of a file the machine sends within raceTime, starting
// at offset.
func (s Source) sample(ctx context.Context, file File, offset int64) (sent int64) {
	ctx, cancel := context.WithTimeout(ctx, raceTime)
	defer cancel()
	// Ignore the error: only the number of bytes received matters.
	_ = s.follow(ctx, file, offset, func(c *pb.FileChunk) error {
		sent += int64(len(c.GetData()))
		return nil
	})
	return sent
}

// follow streams a file from the machine, starting at offset, and calls use for each chunk. The machine forwards the
// chunks while it is still receiving the file itself.
func (s Source) follow(ctx context.Context, file File, offset int64, use func(*pb.FileChunk) error) error {
	part := file.Part()
	part.Have = offset
	return s.request(ctx, &pb.FetchRequest{Files: []*pb.FilePart{part}, Follow: true}, idleTimeout, func(next func() (*pb.FileChunk, error)) error {
		for {
			c, err := next()
			switch {
			case err == io.EOF:
				return nil
			case err != nil:
				return err
			case c.GetOffset() != offset || len(c.GetData()) == 0:
				return fmt.Errorf("%w: the file arrived out of order: received %d bytes at offset %d, but expected data at offset %d",
					ErrInvalid, len(c.GetData()), c.GetOffset(), offset)
			}
			if err := use(c); err != nil {
				return err
			}
			offset += int64(len(c.GetData()))
		}
	})
}
