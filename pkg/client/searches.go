package client

import (
	"context"
	"crypto/rand"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// SubmitSearch starts a hyperparameter search, which the coordinators then run by themselves. Its
// errors are those of Submit. Download and Delete also take the id of a search.
func (c *Client) SubmitSearch(ctx context.Context, r *pb.SubmitSearchRequest) (answer *pb.SubmitSearchResponse, err error) {
	if r.GetJob() != nil && r.Job.RequestId == "" { // so that a retry starts no second search
		r = proto.CloneOf(r)
		r.Job.RequestId = rand.Text()
	}
	err = c.searches(ctx, func(ctx context.Context, s pb.SearchesClient) error {
		answer, err = s.Submit(ctx, r)
		return err
	})
	c.known.put(answer.GetSearchId(), answer.GetReference())
	return answer, err
}

// Searches returns all searches, oldest first, without their requests and trials.
func (c *Client) Searches(ctx context.Context) (all []*pb.Search, err error) {
	err = c.searches(ctx, func(ctx context.Context, s pb.SearchesClient) error {
		answer, err := s.List(ctx, &pb.ListSearchesRequest{})
		all = answer.GetSearches()
		return err
	})
	return all, err
}

// Search returns one search, or an Error with the code NotFound.
func (c *Client) Search(ctx context.Context, id string) (search *pb.Search, err error) {
	err = c.searches(ctx, func(ctx context.Context, s pb.SearchesClient) error {
		answer, err := s.Get(ctx, &pb.GetSearchRequest{SearchId: c.known.of(id)})
		search = answer.GetSearch()
		return err
	})
	return search, err
}

// CancelSearch ends a search with the jobs of its trials, and returns it.
func (c *Client) CancelSearch(ctx context.Context, id string) (search *pb.Search, err error) {
	err = c.searches(ctx, func(ctx context.Context, s pb.SearchesClient) error {
		answer, err := s.Cancel(ctx, &pb.CancelSearchRequest{SearchId: c.known.of(id)})
		search = answer.GetSearch()
		return err
	})
	return search, err
}

// WatchSearch calls f with the search at once and after each change, until it has ended. Then it
// returns nil. It survives the loss of coordinators. If f returns an error, WatchSearch returns that.
func (c *Client) WatchSearch(ctx context.Context, id string, f func(*pb.Search) error) error {
	return c.follow(ctx, id, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := pb.NewSearchesClient(conn).Watch(ctx, &pb.WatchSearchRequest{SearchId: c.known.of(id)})
		if err != nil {
			return false, err
		}
		return each(stream, func(m *pb.WatchSearchResponse) error {
			c.known.put(id, m.GetSearch().GetReference())
			return f(m.GetSearch())
		})
	})
}

// searches is call for the Searches service.
func (c *Client) searches(ctx context.Context, do func(context.Context, pb.SearchesClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewSearchesClient(conn))
	})
}
