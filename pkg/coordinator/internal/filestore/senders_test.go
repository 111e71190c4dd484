package filestore

import (
	"context"
	"errors"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOnlyItsSenderMayNameAList(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		id, listing := c1.upload("records"), c1.put("[]")
		list, err := blobstore.ListFile(id)
		g.must(errors.Join(err, c1.Blobs.NoteSender("sue", list), c1.Blobs.NoteSender("sue", listing)))

		for user, want := range map[string]error{"sue": nil, "ben": errNotSent} {
			c1.conf.User = func(context.Context) User { return User{user, secure.Submit} }
			_, expanded := c1.Expand(t.Context(), &pb.Upload{List: listing.Part()})
			if err := c1.CheckOwnList(t.Context(), id); !errors.Is(err, want) || !errors.Is(expanded, want) {
				t.Errorf("%s: got %v and %v, want %v", user, err, expanded, want)
			}
		}
	})
}
