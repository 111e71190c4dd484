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

// Machines that need the same large files at the same time form a chain. Each follows the one before it: it gets
// the bytes while that one still receives them (forward.go). Every link carries one copy, and all end together:
//
//	coordinator -> w1 -> w2 -> w3
//
// The chain closes around a source that fails, and nobody further down notices:
//
//	the source               its follower
//	is gone                  continues with the next source
//	stalls or is slow        continues with the next source, once that has won a race
//	sends wrong bytes        begins again with the next source
//	has received wrong ones  begins again with it
//
// After idleTimeout without a byte, a follower asks the machines that have the whole file.

const (
	// The files that are followed are the largest ones, from minFollowed bytes on. Others are fetched in batches.
	minFollowed = 256 << 10
	maxFollowed = 256
	// raceEvery is the time between two looks at the progress of a transfer.
	raceEvery = 5 * time.Second
	// raceTime is how long the next source may send in a race.
	raceTime = time.Second
	// A file stands still once stallBytes are overdue. On a slow link, single chunks and races cause shorter pauses.
	stallBytes = 256 << 10
)

// errOutrun ends the transfer from a source that has lost a race.
var errOutrun = errors.New("another machine sends faster")

// largest returns the files to follow, in the order in which all machines fetch them.
func largest(files []File) []File {
	files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Size < minFollowed })
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Compare(b.Size, a.Size) })
	return files[:min(len(files), maxFollowed)]
}

// chained is fetcher.all for a machine of a chain.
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
	return errors.Join(f.inTurn(ctx, f.store.Missing(missing)), f.store.syncNames())
}

// follow gets a file from upstream, or else from the other machines. It drops the sources that fail.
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
	return f.inTurn(ctx, f.store.Missing([]File{file}))
}

// followFirst stores what the nearest source sends of a file, until that loses a race against the next one.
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

// race returns errOutrun once a rival sends a file twice as fast as it arrives. It asks only for bytes that are
// due in 2*raceEvery or later, so in a chain that flows the rival has nothing to send. It is asked ever less
// often, unless the file stands still.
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

// sample returns how many bytes of a file, from an offset on, the machine sends in raceTime.
func (s Source) sample(ctx context.Context, file File, offset int64) (sent int64) {
	ctx, cancel := context.WithTimeout(ctx, raceTime)
	defer cancel()
	_ = s.follow(ctx, file, offset, func(c *pb.FileChunk) error { // only the bytes count
		sent += int64(len(c.GetData()))
		return nil
	})
	return sent
}

// follow calls use with the chunks of a file from an offset on, as the machine gets them.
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
				return fmt.Errorf("%w: got %d bytes at offset %d, expected some at %d", ErrInvalid, len(c.GetData()), c.GetOffset(), offset)
			}
			if err := use(c); err != nil {
				return err
			}
			offset += int64(len(c.GetData()))
		}
	})
}
