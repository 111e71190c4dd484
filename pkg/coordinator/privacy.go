package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Records and uploads are for their owner and for administrators. Named datasets are for all who may
// submit jobs.

// publicFindings lists the parts of a model.Examination that show no record.
var publicFindings = []string{"data", "output", "records", "of", "classes", "confusion"}

func (c caller) seesRecordsOf(owner string) bool {
	return c.Role >= secure.Admin || owner != "" && c.name == owner
}

// checkModel returns an error if the model of a job holds records that the caller may not see. That of a
// recommender has the items of every user.
func (c caller) checkModel(j *cluster.Job) error {
	if c.seesRecordsOf(j.Owner) || !j.HoldsRecords() {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "the model of %s is a recommender, which holds the items of every user in its data; ask its owner or an administrator for the file", j.ID)
}

// visible returns what the caller may see of the examination of an owner's model.
func (c caller) visible(owner string, examination []byte) []byte {
	if c.seesRecordsOf(owner) {
		return examination
	}
	var parts map[string]json.RawMessage
	if json.Unmarshal(examination, &parts) != nil || parts == nil {
		return nil
	}
	maps.DeleteFunc(parts, func(name string, _ json.RawMessage) bool { return !slices.Contains(publicFindings, name) })
	parts["private"] = json.RawMessage("true")
	public, _ := json.Marshal(parts) // all are valid
	return public
}

// sender returns the caller as the Files service needs to know them.
func (d *data) sender(ctx context.Context) blobstore.Sender {
	who := userOf(ctx)
	if who.Role >= secure.Admin || who.Role == secure.Worker { // in plain mode, everybody
		return blobstore.Sender{}
	}
	state := d.c.fsm.clone()
	var lists []string
	for _, j := range state.Recent() {
		if j.Owner == who.name && blobstore.IsID(j.DataRoot) {
			lists = append(lists, j.DataRoot)
		}
	}
	for _, h := range state.Searches() {
		if h.Owner == who.name {
			lists = append(lists, h.Uploads...)
		}
	}
	for _, s := range state.DataSets() {
		for _, v := range s.Versions {
			lists = append(lists, v.Root)
		}
	}
	slices.Sort(lists)
	return blobstore.Sender{Name: who.name, Lists: slices.Compact(lists)}
}

// errNotSent makes clients send the files, as if nobody had.
var errNotSent = intake.Missing(errors.New("the upload has files that you have not sent; send them, or use a named dataset"))

// sendersTimeout is how long another coordinator may take to look up who has sent files.
const sendersTimeout = 10 * time.Second

// fetchOwn gets the files of an upload that the caller names, and checks that they are the caller's.
func (d *data) fetchOwn(ctx context.Context, root string) error {
	sources := d.sources(nil)
	if err := d.store.Fetch(ctx, root, sources, d.timeout); errors.Is(err, blobstore.ErrAbsent) {
		return intake.Missing(err)
	} else if err != nil {
		return err
	}
	who := d.sender(ctx)
	if who.Name == "" || slices.Contains(who.Lists, root) {
		return nil
	}
	files, err := d.store.Files(root)
	if err != nil {
		return err
	}
	unsent := blobstore.Parts(d.store.NotSentBy(who.Name, files, who.Lists))
	for i := 0; i < len(sources) && len(unsent) > 0; i++ {
		ask, cancel := context.WithTimeout(ctx, sendersTimeout)
		if answer, err := pb.NewSendersClient(sources[i].Conn).NotSentBy(ask, &pb.NotSentByRequest{User: who.Name, Files: unsent}); err == nil {
			unsent = answer.Files
		}
		cancel()
	}
	if len(unsent) > 0 {
		return errNotSent
	}
	return nil
}

// senders implements the Senders service.
type senders struct {
	pb.UnimplementedSendersServer
	c *Coordinator
}

// NotSentBy returns the files that a user has not sent to this coordinator.
func (s *senders) NotSentBy(_ context.Context, r *pb.NotSentByRequest) (*pb.NotSentByResponse, error) {
	return &pb.NotSentByResponse{Files: blobstore.Parts(s.c.data.store.NotSentBy(r.User, blobstore.FilesOf(r.Files), nil))}, nil
}
