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
	// supervisorHeartbeat is the interval between the polls that show the cluster that the client is still running its
	// callback, so that the job keeps waiting.
	supervisorHeartbeat = 10 * time.Second
	// maxAborts is how often the download of one epoch's weights may be aborted before Supervise gives up.
	maxAborts = 20
)

// Supervise runs a callback between the epochs of a job that was submitted with Supervised set. After each epoch the
// job waits while Supervise downloads its weights to file and calls decide. The file is in safetensors format. It
// contains the buffers and the trained parameters, or their moving averages if the job uses ema.
//
// If decide returns stop = true, that epoch is the last. The job's early_stop setting may still restore a better epoch,
// and data.refit still runs, without further callbacks. If the job was submitted with StepCallbacks, decide is also
// called within epochs, with a result whose Partial field is true.
//
// Supervise returns only when ctx ends or after an error, such as ErrReplaced. Run it concurrently with Watch.
func (c *Client) Supervise(ctx context.Context, id, file string, decide func(context.Context, *pb.EpochResult) (stop bool, err error)) error {
	last, aborts := &pb.PollEpochRequest{JobId: c.known.of(id), Lease: c.lease(id)}, 0
	for {
		// Each poll delivers the last decision and waits for the next epoch.
		epoch, err := c.pollEpoch(ctx, last, false)
		if epoch != nil {
			end := c.keepWaiting(ctx, last)
			next := &pb.PollEpochRequest{JobId: last.JobId, Lease: last.Lease, Decided: epoch.Epoch + 1}
			if epoch.Partial {
				next.Decided, next.DecidedStep = epoch.Epoch, epoch.GlobalStep
			}
			err = c.epochWeights(ctx, &pb.EpochWeightsRequest{JobId: last.JobId, Lease: last.Lease, Epoch: epoch.Epoch, Step: next.DecidedStep}, file)
			if err == nil {
				last, aborts = next, 0
				last.Stop, err = decide(ctx, epoch)
				if err != nil {
					end()
					return err
				}
			}
			end()
		}
		switch refusal, refused := errors.AsType[*Error](err); {
		// Keep polling during an outage. The concurrent Watch call gives up if the outage lasts too long.
		case err == nil, errors.Is(err, ErrUnreachable):
		case refused && refusal.Code == codes.Aborted && aborts < maxAborts:
			aborts++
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

// keepWaiting polls the cluster in the background until end is called. The polls show that the client is still busy
// with its decision, so that the job keeps waiting.
func (c *Client) keepWaiting(ctx context.Context, r *pb.PollEpochRequest) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctxtime.Sleep(ctx, supervisorHeartbeat) == nil {
			// Ignore the error. If it persists, the later poll that delivers the decision reports it.
			_, _ = c.pollEpoch(ctx, r, true)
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
