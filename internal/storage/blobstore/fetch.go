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
	// batchBytes and batchFiles limit the total size and the number of files in one request to another machine.
	batchBytes = 64 << 20
	batchFiles = 500
	// MaxAnnounced is the maximum number of files for which a store is asked to reserve space in one request.
	MaxAnnounced = 4096
	// fetchBackoff is the pause before retrying when no machine has sent any of the missing files.
	fetchBackoff = 500 * time.Millisecond
)

// Source is another machine from which files can be fetched.
type Source struct {
	Address string
	Conn    grpc.ClientConnInterface
}

// Fetch downloads the file list with the given id and every file in it that the store lacks. It does not verify the
// files that the store already has. It tries the machines in order, and gives up when none of them has sent anything
// for the duration of timeout.
func (s *Store) Fetch(ctx context.Context, id string, from []Source, timeout time.Duration) error {
	l, err := s.FetchList(ctx, id, from, timeout)
	if err != nil {
		return err
	}
	return inList(id, (&fetcher{store: s, from: from, timeout: timeout, unverified: true}).all(ctx, l.files()))
}

// FetchList is like [Store.Fetch], but downloads only the file list and not the files in it.
func (s *Store) FetchList(ctx context.Context, id string, from []Source, timeout time.Duration) (*List, error) {
	if s.noUploads && !strings.HasPrefix(id, shardScheme) {
		return nil, s.noUploadsError()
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

// FetchPart is like [Store.Fetch], but downloads only the files at or below the given paths, and also replaces damaged
// files. Paths may be relative to the list's root, and no paths means all files. It returns the id of a new list that
// contains the selected files.
//
// Machines that fetch the same files at the same time form a chain, in which each forwards large files to the next.
// upstream lists this machine's predecessors in the chain, nearest first.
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

// inList prefixes an error with the id of the file list that was being fetched. It returns nil if err is nil.
func inList(id string, err error) error {
	switch {
	case err == nil:
		return nil
	case IsID(id):
		return fmt.Errorf("cannot fetch the uploaded files %.20s…: %w", id, resend(err))
	default:
		return fmt.Errorf("cannot fetch the files %.20s…: %w", id, err)
	}
}

// FetchFile downloads a checkpoint, model or shard, unless the store already has an intact copy. Unlike [Store.Fetch],
// it gives up as soon as one pass over the machines makes no progress.
func (s *Store) FetchFile(ctx context.Context, f File, from []Source) error {
	return s.FetchFiles(ctx, []File{f}, from)
}

// FetchFiles is like [Store.FetchFile], but downloads several files.
func (s *Store) FetchFiles(ctx context.Context, files []File, from []Source) error {
	return (&fetcher{store: s, from: from}).all(ctx, files)
}

// fetcher downloads files into a store, asking several machines in turn.
type fetcher struct {
	store *Store
	// upstream lists the machines that forward large files to this one as they receive them, nearest first.
	upstream []Source
	from     []Source
	timeout  time.Duration
	last     error // last is the most recent error that any machine returned.

	unverified bool // unverified skips the verification of files that the store already has.
}

// all downloads the given files that the store lacks, in groups of at most MaxAnnounced.
func (f *fetcher) all(ctx context.Context, files []File) error {
	if len(files) > MaxAnnounced {
		defer f.store.Hold(files...)() // Keep later groups from evicting the files of earlier groups.
	}
	for some := range slices.Chunk(files, MaxAnnounced) {
		if err := f.some(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

// some reserves space for one group of at most MaxAnnounced files, and downloads the missing ones.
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
	return f.fetchRoundRobin(ctx, missing)
}

// fetchRoundRobin downloads files by requesting one batch from each machine in round-robin order. Space for the files
// must already be reserved.
func (f *fetcher) fetchRoundRobin(ctx context.Context, missing []File) (err error) {
	// Use a random order, so that machines that fetch the same files soon have different ones to offer each other.
	rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
	worked := time.Now()
	for len(missing) > 0 {
		idle := true
		for i := 0; i < len(f.from) && len(missing) > 0; i++ {
			n := batch(missing)
			before := f.store.arrivedOf(missing[:n])
			err := f.pull(ctx, f.from[i], missing[:n])
			// Move the files that this machine did not deliver to the end, so that the next machine is asked for other
			// files first.
			left := slices.DeleteFunc(slices.Clone(missing[:n]), f.store.HasFile)
			// The bytes received earlier may have come from a damaged copy. They have been discarded, so a retry can
			// succeed.
			if errors.Is(err, ErrDiffers) && before > 0 {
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
		// Reserve the space again, because another transfer may have taken it during the pause.
		if missing, err = f.store.expect(ctx, missing); err != nil {
			return err
		}
	}
	return nil
}

// batch returns how many files, counted from the start of the slice, to request from a machine in one RPC.
func batch(files []File) int {
	n, size := 1, files[0].Size
	for n < len(files) && n < batchFiles && size+files[n].Size <= batchBytes {
		size += files[n].Size
		n++
	}
	return n
}

// pull requests files from one machine, and stores whatever that machine sends.
func (f *fetcher) pull(ctx context.Context, s Source, files []File) error {
	return s.fetch(ctx, f.store.parts(files), func(next func() (*pb.FileChunk, error)) error { return f.store.receive(ctx, "", next, nil) })
}

// absent returns the error for files that no machine delivered. It is ErrLost if no request failed, because the
// machines then certainly lack the files. Otherwise it is ErrAbsent, wrapped together with the most recent failure.
func (f *fetcher) absent() error {
	if f.last == nil {
		return ErrLost
	}
	return fmt.Errorf("%w (%w)", ErrAbsent, f.last)
}

// resend extends an error with the advice to submit the job again, if the error means that no machine has the uploaded
// files.
func resend(err error) error {
	if errors.Is(err, ErrAbsent) {
		return fmt.Errorf("%w; submit the job again to upload the files again", err)
	}
	return err
}

// fetch requests files from the machine, and passes the callback a function that returns the next chunk of the
// response.
func (s Source) fetch(ctx context.Context, files []*pb.FilePart, use func(next func() (*pb.FileChunk, error)) error) error {
	timeout := idleTimeout
	// Allow extra time for resumed files, because the sender reads and verifies the bytes that it skips.
	for _, f := range files {
		timeout += ReadTime(f.GetHave())
	}
	return s.request(ctx, &pb.FetchRequest{Files: files}, timeout, use)
}

// errIdle is the error for a transfer that has stalled.
var errIdle = errors.New("received nothing")

// request sends a Fetch RPC, and passes the callback a function that returns the next chunk of the response. The RPC
// fails with errIdle if a chunk takes longer than timeout to arrive.
func (s Source) request(ctx context.Context, r *pb.FetchRequest, timeout time.Duration, use func(next func() (*pb.FileChunk, error)) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w for %s", errIdle, timeout)) })
	defer idleTimer.Stop()
	stream, err := pb.NewFilesClient(s.Conn).Fetch(ctx, r)
	if err != nil {
		return cause(ctx, err)
	}
	return use(func() (*pb.FileChunk, error) {
		idleTimer.Reset(timeout)
		// Pause the timer while the caller handles the chunk, because verifying a large file can take longer than the
		// timeout.
		defer idleTimer.Stop()
		c, err := stream.Recv()
		if err == nil {
			progress.Advance(ctx)
		}
		return c, cause(ctx, err)
	})
}
