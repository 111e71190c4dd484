package client

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// supervisorHeartbeat is the pause between the polls that keep a job waiting.
	supervisorHeartbeat = 10 * time.Second
	// maxAborts is the number of transfers of one epoch's weights that may break off.
	maxAborts = 20
)

// Supervise calls decide once after each epoch of a job that was submitted as Supervised, while the job waits. The
// file then has the trained parameters, or with ema their averages, and the buffers, as safetensors. If decide says
// stop, that epoch is the last: early_stop may still restore a better one, and data.refit follows without calls.
// With StepCallbacks, decide is also called within epochs, for a Partial result.
// Supervise returns only after an error, such as ErrReplaced, or when ctx ends, so run it beside Watch.
func (c *Client) Supervise(ctx context.Context, id, file string, decide func(context.Context, *pb.EpochResult) (stop bool, err error)) error {
	last, aborts := &pb.PollEpochRequest{JobId: c.known.of(id), Lease: c.lease(id)}, 0
	for {
		epoch, err := c.pollEpoch(ctx, last, false)
		if epoch != nil {
			end := c.keepWaiting(ctx, last)
			next := &pb.PollEpochRequest{JobId: last.JobId, Lease: last.Lease, Decided: epoch.Epoch + 1}
			if epoch.Partial {
				next.Decided, next.DecidedStep = epoch.Epoch, epoch.GlobalStep
			}
			if err = c.epochWeights(ctx, &pb.EpochWeightsRequest{JobId: last.JobId, Lease: last.Lease, Epoch: epoch.Epoch, Step: next.DecidedStep}, file); err == nil {
				last, aborts = next, 0
				if last.Stop, err = decide(ctx, epoch); err != nil {
					end()
					return err
				}
			}
			end()
		}
		switch refusal, refused := errors.AsType[*Error](err); {
		case err == nil, errors.Is(err, ErrUnreachable): // Watch gives up if that lasts
		case refused && refusal.Code == codes.Aborted && aborts < maxAborts:
			aborts++
		case refused && refusal.Code == codes.Unimplemented:
			return errors.New("the cluster cannot wait after an epoch; upgrade it to lockstep 0.7 or newer")
		default:
			return err
		}
	}
}

func (c *Client) pollEpoch(ctx context.Context, last *pb.PollEpochRequest, busy bool) (epoch *pb.EpochResult, err error) {
	r := &pb.PollEpochRequest{JobId: last.JobId, Lease: last.Lease, Decided: last.Decided, DecidedStep: last.DecidedStep, Stop: last.Stop, Busy: &busy}
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		answer, err := pb.NewSupervisionClient(conn).Poll(ctx, r)
		epoch = answer.GetEpoch()
		return false, err
	})
	return epoch, err
}

// keepWaiting repeats a poll until end is called.
func (c *Client) keepWaiting(ctx context.Context, r *pb.PollEpochRequest) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctxtime.Sleep(ctx, supervisorHeartbeat) == nil {
			_, _ = c.pollEpoch(ctx, r, true) // the poll with the decision reports an error that lasts
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

func (c *Client) epochWeights(ctx context.Context, r *pb.EpochWeightsRequest, file string) error {
	return unmark(c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := pb.NewSupervisionClient(conn).Weights(ctx, r)
		if err != nil {
			return false, err
		}
		f, err := os.Create(file)
		if err != nil {
			return false, callerError{err}
		}
		worked, err := each(stream, func(m *pb.StateChunk) error {
			_, err := f.Write(m.Data)
			return err
		})
		if closed := f.Close(); closed != nil {
			err = callerError{closed}
		}
		return worked, err
	}))
}
