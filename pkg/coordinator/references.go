package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// A job id can be reused after the cluster is restored from an older state. Clients therefore identify a job or a
// search by its cluster.Reference, which also includes the submission time. The interceptors in this file replace the
// reference with the plain id before the handler sees the request, so that an RPC never acts on a different job with
// the same id.

// returnTimeout is how long an RPC waits for an unknown job to reappear. After a restore, a worker may still report a
// job that the backup did not contain.
const returnTimeout = 10 * time.Second

func (c *Coordinator) resolveUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := c.resolve(ctx, req); err != nil {
		return nil, err
	}
	return handler(ctx, req)
}

func (c *Coordinator) resolveStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if !info.IsClientStream {
		stream = resolvingStream{stream, c}
	}
	return handler(srv, stream)
}

type resolvingStream struct {
	grpc.ServerStream
	c *Coordinator
}

func (s resolvingStream) RecvMsg(req any) error {
	if err := s.ServerStream.RecvMsg(req); err != nil {
		return err
	}
	return s.c.resolve(s.Context(), req)
}

// resolve rewrites the request's job_id or search_id field. If the field holds a cluster.Reference, which combines an
// id with a submission time, resolve replaces it with the plain id.
func (c *Coordinator) resolve(ctx context.Context, req any) error {
	message, ok := req.(proto.Message)
	if !ok {
		return nil
	}
	m := message.ProtoReflect()
	for _, name := range []protoreflect.Name{"job_id", "search_id"} {
		if field := m.Descriptor().Fields().ByName(name); field != nil {
			id, err := c.awaitID(ctx, m.Get(field).String())
			if err != nil {
				return c.toStatus(err)
			}
			m.Set(field, protoreflect.ValueOfString(id))
		}
	}
	return nil
}

// awaitID converts a cluster.Reference, which combines an id with a submission time, to the current id of that job or
// search. If the job is unknown, it may yet be recovered. awaitID then waits for up to returnTimeout, and for any
// restore in progress.
func (c *Coordinator) awaitID(ctx context.Context, reference string) (id string, err error) {
	for deadline := time.Now().Add(returnTimeout); ; {
		c.fsm.Read(func(s *cluster.State) { id, err = s.Resolve(reference) })
		if err == nil {
			return id, nil
		}
		switch {
		// A follower's state may be outdated, so only the leader can report that a job does not exist.
		case c.leading.Load() == nil:
			return "", replica.ErrNotLeading
		case c.restoring.Load() > 0:
			deadline = time.Now().Add(returnTimeout)
		case time.Now().After(deadline):
			return "", err
		}
		if err := ctxtime.Sleep(ctx, watchEvery); err != nil {
			return "", err
		}
	}
}
