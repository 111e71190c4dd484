package sessions

import (
	"bytes"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
)

func TestWorkersCannotForgeMemos(t *testing.T) {
	dir := t.TempDir()
	if err := secure.GenerateCA(dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	of := func(authority string) *memoSealer { return newMemoSealer(nil, authority) }
	ids, worker := cluster.IDs{"a"}, auth.Caller{Role: secure.Worker}
	content := sealedMemo{ids, &cluster.Reconcile{Source: "secret"}}
	if sealed := of(dir).seal(content); of(dir).open(sealed, ids) == nil || bytes.Contains(sealed, []byte("secret")) || of(dir).open(sealed[:5], ids) != nil {
		t.Error("only a whole memo must open, and it must be encrypted")
	}
	if of(dir).open(of("").seal(content), ids) != nil || of("").trusts(worker) || !of(dir).trusts(worker) {
		t.Error("a worker that has joined with a token must be trusted only with a secret key")
	}
}
