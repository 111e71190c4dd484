package coordinator

import (
	"context"
	"fmt"
	"strings"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file logs every RPC with which a user changes the cluster. The interceptors run after those that forward an RPC,
// so each change is logged once, by the coordinator that makes it. The web UI makes its changes through the same RPCs.

// changesNothing reports whether a call that has ended only asked a question, although its RPC can also make changes.
func changesNothing(req, reply any, err error) bool {
	// Clients first try without their files, and upload them only after this refusal.
	if jobcheck.NeedsUpload(err) {
		return true
	}

	switch r := req.(type) {
	case *pb.RenewRequest: // Nearly every command asks whether its certificate is due.
		issued, _ := reply.(*pb.Credentials)
		return err == nil && len(issued.GetCertificate()) == 0
	case *pb.CancelSearchRequest: // `lockstep cancel` tries every id as a search first.
		return status.Code(err) == codes.NotFound
	case *pb.SubmitRequest:
		return r.ValidateOnly
	case *pb.SubmitSearchRequest:
		return r.GetJob().GetValidateOnly()
	case *pb.LimitRequest:
		return !changesLimit(r)
	}
	return false
}

func (c *Coordinator) auditUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	reply, err := handler(ctx, req)
	if !changesNothing(req, reply, err) {
		c.audit(ctx, info.FullMethod, err, req, reply)
	}
	return reply, err
}

func (c *Coordinator) auditStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	err := handler(srv, stream)
	c.audit(stream.Context(), info.FullMethod, err)
	return err
}

// audit logs an RPC that has ended, if it is one that changes the cluster. A failed RPC is logged too, because it may
// have taken effect before it failed.
func (c *Coordinator) audit(ctx context.Context, method string, err error, messages ...any) {
	names := rpcPolicies[method].audit
	if names == nil {
		return
	}

	fields := []zap.Field{zap.String("call", strings.TrimPrefix(method, "/lockstep.v1.")), zap.String("by", auth.UserOf(ctx).Name)}
	for _, name := range names {
		if value := fieldText(name, messages); value != "" {
			fields = append(fields, zap.String(string(name), convert.Truncate(value)))
		}
	}
	if err == nil {
		c.log.Info("change", fields...)
		return
	}
	reason, _, _ := strings.Cut(status.Convert(err).Message(), "\n")
	c.log.Info("change failed", append(fields, zap.Stringer("code", status.Code(err)), zap.String("error", convert.Truncate(reason)))...)
}

// fieldText returns the value of a field in the first of the messages that has it set, or "" if none does. It ignores
// nested messages, whose own fields have not been checked for secrets.
func fieldText(name protoreflect.Name, messages []any) string {
	for _, message := range messages {
		message, ok := message.(proto.Message)
		if !ok {
			continue
		}
		m := message.ProtoReflect()
		field := m.Descriptor().Fields().ByName(name)
		if field == nil || field.Message() != nil || !m.Has(field) {
			continue
		}
		if !field.IsList() {
			return m.Get(field).String()
		}

		list := m.Get(field).List()
		items := make([]string, list.Len())
		for i := range items {
			items[i] = fmt.Sprint(list.Get(i))
		}
		return strings.Join(items, ",")
	}
	return ""
}
