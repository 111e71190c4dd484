package client

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// each calls f with every message of a stream until the stream ends or f returns an
// error. It reports whether there was any message.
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

// Watch calls f with the job at once and after each change, and with the measurements
// of its steps, until the job has ended. Then it returns nil. It survives the loss of
// coordinators: no step is reported twice unless a rollback voided it, but steps that only a lost leader knew are
// missing. If f returns an error, Watch returns that.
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
		return inTerms(ctx, func(ctx context.Context) (bool, error) { return watch(ctx, conn) })
	})
}

// Logs calls f with the stored events of a job, oldest first. If follow is set, it
// continues with new events until the job has ended. If f returns an error, Logs
// returns that.
func (c *Client) Logs(ctx context.Context, id string, follow bool, f func(*pb.Event) error) error {
	var seen []*pb.Event // events passed to f, in all streams so far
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

// maxSeen must be at least the number of events that a coordinator keeps per job.
const maxSeen = 1000
