package blobstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// batchBytes and batchFiles bound what is asked of one machine at a time.
	batchBytes = 64 << 20
	batchFiles = 500
	// MaxAnnounced is the number of files that a store is asked to expect at a time.
	MaxAnnounced = 4096
	// fetchBackoff is the pause after no machine had a missing file.
	fetchBackoff = 500 * time.Millisecond
)

// Source is a machine that may have files.
type Source struct {
	Address string
	Conn    grpc.ClientConnInterface
}

// Fetch gets the list with this id and its files from other machines, as far as they are not
// here. It reads none of the others. It asks the machines in their order, and gives up when no machine has sent anything
// for the duration timeout.
func (s *Store) Fetch(ctx context.Context, id string, from []Source, timeout time.Duration) error {
	l, err := s.FetchList(ctx, id, from, timeout)
	if err != nil {
		return err
	}
	return inList(id, (&fetcher{store: s, from: from, timeout: timeout, unverified: true}).all(ctx, l.files()))
}

// FetchList is Fetch for the list alone.
func (s *Store) FetchList(ctx context.Context, id string, from []Source, timeout time.Duration) (*List, error) {
	if s.noUploads && !strings.HasPrefix(id, shardScheme) {
		return nil, errNoUploads
	}
	list, err := ListFile(id)
	if err == nil {
		err = inList(id, (&fetcher{store: s, from: from, timeout: timeout}).all(ctx, []File{list}))
	}
	if err != nil {
		return nil, err
	}
	return s.list(id)
}

// FetchPart is Fetch for the files at or below some paths, which may be relative to the root, or without paths
// for all. It also replaces damaged ones, and returns the id of their list. Large files come from upstream: the machines before this one in a
// chain that fetches them, the nearest first.
func (s *Store) FetchPart(ctx context.Context, id string, paths []string, upstream, from []Source, timeout time.Duration) (string, error) {
	l, err := s.FetchList(ctx, id, from, timeout)
	if err != nil {
		return "", err
	}
	l.Files = slices.DeleteFunc(l.Files, func(e Entry) bool {
		return len(paths) > 0 && !slices.ContainsFunc(paths, func(p string) bool {
			return strings.HasPrefix(e.Path+"/", strings.TrimSuffix(pathscope.UploadPath(l.Root, p), "/")+"/")
		})
	})
	defer s.Hold(l.files()...)()
	f := &fetcher{store: s, upstream: upstream, from: from, timeout: timeout}
	if err := f.chained(ctx, l.files()); err != nil {
		return "", inList(id, err)
	}
	return s.putList(ctx, l)
}

// inList adds the id of a list to an error about its files.
func inList(id string, err error) error {
	switch {
	case err == nil:
		return nil
	case IsID(id):
		return fmt.Errorf("upload %.20s…: %w", id, resend(err))
	default:
		return fmt.Errorf("%.20s…: %w", id, err)
	}
}

// FetchFile is Fetch for a checkpoint, model or shard, which it also replaces if it is damaged. It asks each machine once.
func (s *Store) FetchFile(ctx context.Context, f File, from []Source) error {
	return s.FetchFiles(ctx, []File{f}, from)
}

// FetchFiles is FetchFile for several files.
func (s *Store) FetchFiles(ctx context.Context, files []File, from []Source) error {
	return (&fetcher{store: s, from: from}).all(ctx, files)
}

// fetcher gets files from several machines in turn.
type fetcher struct {
	store    *Store
	upstream []Source // see FetchPart
	from     []Source
	timeout  time.Duration
	last     error // the newest error of a machine

	unverified bool // the files that are here are not read
}

// all gets those of some files that are missing.
func (f *fetcher) all(ctx context.Context, files []File) error {
	if len(files) > MaxAnnounced {
		defer f.store.Hold(files...)() // later files must not evict earlier ones
	}
	for some := range slices.Chunk(files, MaxAnnounced) {
		if err := f.some(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

// some is all for at most MaxAnnounced files.
func (f *fetcher) some(ctx context.Context, files []File) error {
	if !f.unverified {
		if err := f.store.verify(ctx, files...); err != nil {
			return err
		}
	}
	missing, err := f.store.expectMissing(files)
	if err != nil {
		return err
	}
	defer f.store.release(files)
	return f.inTurn(ctx, missing)
}

// inTurn gets files that the store expects, a batch from each machine in turn.
func (f *fetcher) inTurn(ctx context.Context, missing []File) (err error) {
	rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
	worked := time.Now()
	for len(missing) > 0 {
		idle := true
		for i := 0; i < len(f.from) && len(missing) > 0; i++ {
			n := batch(missing)
			before := f.store.arrivedOf(missing[:n])
			err := f.pull(ctx, f.from[i], missing[:n])
			// What this machine does not have comes last, so that the next one is asked for others.
			left := slices.DeleteFunc(slices.Clone(missing[:n]), f.store.HasFile)
			if errors.Is(err, ErrDiffers) && before > 0 { // the beginning came from a damaged copy, and is gone now
				idle = false
			}
			if len(left) < n || f.store.arrivedOf(left) > before {
				idle, worked = false, time.Now()
			}
			missing = append(slices.Clone(missing[n:]), left...)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case errors.Is(err, ErrFull):
				return err
			case err != nil:
				f.last = fmt.Errorf("%s: %w", f.from[i].Address, err)
			}
		}
		if !idle {
			continue
		}
		if time.Since(worked) >= f.timeout {
			return f.absent()
		}
		select {
		case <-time.After(fetchBackoff):
		case <-ctx.Done():
			return ctx.Err()
		}
		if missing, err = f.store.expect(ctx, missing); err != nil { // somebody else may have taken the room
			return err
		}
	}
	return nil
}

// batch returns how many files to ask of a machine at a time.
func batch(files []File) int {
	n, size := 1, files[0].Size
	for n < len(files) && n < batchFiles && size+files[n].Size <= batchBytes {
		size += files[n].Size
		n++
	}
	return n
}

// pull gets from one machine what it has of some files.
func (f *fetcher) pull(ctx context.Context, s Source, files []File) error {
	return s.fetch(ctx, f.store.parts(files), func(next func() (*pb.FileChunk, error)) error { return f.store.receive(ctx, "", next, nil) })
}

// absent returns the error of files that no machine has sent.
func (f *fetcher) absent() error {
	if f.last == nil {
		return ErrLost
	}
	return fmt.Errorf("%w (%w)", ErrAbsent, f.last)
}

// resend adds the remedy to the error of an upload that no machine has.
func resend(err error) error {
	if errors.Is(err, ErrAbsent) {
		return fmt.Errorf("%w; submit the job again to send them", err)
	}
	return err
}

// fetch asks the machine for files, and lets use read its chunks.
func (s Source) fetch(ctx context.Context, files []*pb.FilePart, use func(next func() (*pb.FileChunk, error)) error) error {
	timeout := idleTimeout
	for _, f := range files { // the sender verifies what it skips
		timeout += ReadTime(f.GetHave())
	}
	return s.request(ctx, &pb.FetchRequest{Files: files}, timeout, use)
}

// errIdle ends a transfer that stands still.
var errIdle = errors.New("received nothing")

// request lets use read the chunks that answer a request. Each may take the duration timeout.
func (s Source) request(ctx context.Context, r *pb.FetchRequest, timeout time.Duration, use func(next func() (*pb.FileChunk, error)) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	quiet := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w for %s", errIdle, timeout)) })
	defer quiet.Stop()
	stream, err := pb.NewFilesClient(s.Conn).Fetch(ctx, r)
	if err != nil {
		return cause(ctx, err)
	}
	return use(func() (*pb.FileChunk, error) {
		quiet.Reset(timeout)
		defer quiet.Stop() // the check of a large file takes longer
		c, err := stream.Recv()
		if err == nil {
			progress.Advance(ctx)
		}
		return c, cause(ctx, err)
	})
}
