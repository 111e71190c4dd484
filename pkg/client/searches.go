package client

import (
	"context"
	"crypto/rand"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// SubmitSearch starts a hyperparameter search, which the coordinators then run without the client. It returns the same
// errors as [Client.Submit]. The ID of a search can also be passed to Download and Delete.
func (c *Client) SubmitSearch(ctx context.Context, r *pb.SubmitSearchRequest) (answer *pb.SubmitSearchResponse, err error) {
	if r.GetJob() != nil && r.Job.RequestId == "" { // Set a request ID, so that a retry does not start a second search.
		r = proto.CloneOf(r)
		r.Job.RequestId = rand.Text()
	}
	if err := c.reach(ctx); err != nil {
		return nil, err
	}

	err = c.retryFor(ctx, c.reconnectTimeout, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		answer, err = pb.NewSearchesClient(conn).Submit(ctx, r)
		return false, err
	})
	c.known.put(answer.GetSearchId(), answer.GetReference())
	return answer, err
}

// Searches returns all hyperparameter searches, oldest first. Their Request and Trials fields are omitted.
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

// CancelSearch cancels a search and the jobs of its trials, and returns the search's updated state.
func (c *Client) CancelSearch(ctx context.Context, id string) (search *pb.Search, err error) {
	err = c.searches(ctx, func(ctx context.Context, s pb.SearchesClient) error {
		answer, err := s.Cancel(ctx, &pb.CancelSearchRequest{SearchId: c.known.of(id)})
		search = answer.GetSearch()
		return err
	})
	return search, err
}

// WatchSearch calls f with the current state of a search, and again after each change. It returns nil when the search
// has ended, and fails over if a coordinator is lost. If f returns an error, WatchSearch stops and returns that error.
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

// searches calls do with a client for the Searches service, and fails over to other coordinators as needed.
func (c *Client) searches(ctx context.Context, do func(context.Context, pb.SearchesClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewSearchesClient(conn))
	})
}
