package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// Clients name a job or search by its cluster.Reference once they know that. The leader replaces it by the id
// before a handler sees the request, so no call reaches another job with that id.

// returnTimeout is how long a call waits for a worker to bring back a job that the cluster has forgotten.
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

func (c *Coordinator) awaitID(ctx context.Context, reference string) (id string, err error) {
	for deadline := time.Now().Add(returnTimeout); ; {
		c.fsm.Read(func(s *cluster.State) { id, err = s.Resolve(reference) })
		if err == nil {
			return id, nil
		}
		switch {
		case c.leading.Load() == nil: // its state may be behind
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
