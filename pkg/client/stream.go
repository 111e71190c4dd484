package client

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// each passes every message of a stream to the callback f, until the stream ends or f returns an error. The boolean
// result is true if at least one message was received.
func each[M any](stream grpc.ServerStreamingClient[M], f func(*M) error) (worked bool, err error) {
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			return worked, nil
		}
		if err != nil {
			return worked, err
		}
		worked = true
		if err := f(m); err != nil {
			return worked, callerError{err}
		}
	}
}

// callerError marks an error that must not be retried, such as one returned by the
// caller's function.
type callerError struct{ error }

func (e callerError) Unwrap() error { return e.error }

// unmark returns the error inside a callerError, and other errors unchanged.
func unmark(err error) error {
	if e, ok := err.(callerError); ok {
		return e.error
	}
	return err
}

// Watch calls f with the current state of a job, and again whenever the job changes or has new step metrics. It returns
// nil when the job has ended. If f returns an error, Watch stops and returns that error.
//
// Watch fails over if a coordinator is lost. It reports no step twice, unless the job was rolled back and repeated the
// step. Steps that were known only to a lost leader are skipped.
func (c *Client) Watch(ctx context.Context, id string, f func(*pb.WatchResponse) error) error {
	var step int64
	var rollbacks int
	reference, own := c.known.of(id), c.owned.get(id)
	watch := func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := pb.NewJobsClient(conn).Watch(ctx, &pb.WatchRequest{JobId: reference, AfterStep: step, Rollbacks: int32(rollbacks), Attends: own.attends, Lease: own.lease})
		if err != nil {
			return false, err
		}
		return each(stream, func(m *pb.WatchResponse) error {
			if reference == id && m.GetJob().GetReference() != "" {
				reference = m.Job.Reference
				c.known.put(id, reference)
			}
			// Track the last step received, so that a new stream can resume after it. A rollback moves that position
			// back.
			for all := m.GetJob().GetRollbacks(); rollbacks < len(all); rollbacks++ {
				step = min(step, all[rollbacks])
			}
			if n := len(m.Points); n > 0 {
				step = m.Points[n-1].GlobalStep
			}
			return f(m)
		})
	}
	if !own.renews {
		return c.follow(ctx, id, watch)
	}
	return c.follow(ctx, id, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return watchWithDeadlines(ctx, func(ctx context.Context) (bool, error) { return watch(ctx, conn) })
	})
}

// Logs calls f with each stored event of a job, oldest first. If follow is true, it continues with new events until the
// job has ended. If f returns an error, Logs stops and returns that error.
func (c *Client) Logs(ctx context.Context, id string, follow bool, f func(*pb.Event) error) error {
	// A new stream starts from the beginning, so remember the events already passed to f in order to skip them.
	var seen []*pb.Event
	attempt := func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := pb.NewJobsClient(conn).Logs(ctx, &pb.LogsRequest{JobId: c.known.of(id), Follow: follow})
		if err != nil {
			return false, err
		}
		before := seen
		return each(stream, func(m *pb.LogsResponse) error {
			for _, e := range m.Events {
				if slices.ContainsFunc(before, func(b *pb.Event) bool { return proto.Equal(b, e) }) {
					continue
				}
				seen = append(seen[max(0, len(seen)-maxSeen):], e)
				if err := f(e); err != nil {
					return err
				}
			}
			return nil
		})
	}

	if follow {
		return c.follow(ctx, id, attempt)
	}
	return unmark(c.retryConn(ctx, attempt))
}

// maxSeen is the number of events that Logs remembers in order to skip duplicates after a reconnect. It must be at
// least the number of events that a coordinator keeps per job.
const maxSeen = 1000
