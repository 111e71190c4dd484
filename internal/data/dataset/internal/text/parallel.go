package text

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
)

// eachRun reads the text of a split in chunks (runs), and calls work on the chunks in parallel. Each call of work
// returns a finish function. These functions are called one at a time, in the order of the text.
func (o *Text) eachRun(ctx context.Context, e *core.Env, s core.Split, t core.Tokens, work func(run string) (finish func() error)) error {
	queue := offload.NewQueue(ctx, e.Threads)
	defer queue.Close()
	err := Scan(ctx, e, s, o.Encoding, t, func(_, run string) error {
		var finish func() error
		item := offload.Item{Local: &offload.Local{TextBytes: len(run), Run: func() { finish = work(run) }}}
		return queue.Add(func([]offload.Result) error { return finish() }, item)
	})
	return cmp.Or(queue.Flush(), err)
}

// maxThreadTokens is the number of distinct tokens above which a thread merges its private counts into the shared
// total.
const maxThreadTokens = 1 << 17

// countTokens counts the tokens of a split in parallel, and returns a fitter that can build the vocabulary from the
// counts.
func (o *Text) countTokens(ctx context.Context, e *core.Env, s core.Split, t core.Tokens) (*encoder.TextFitter, error) {
	var mu sync.Mutex // guards total
	total, idle := core.TokenFitter(t), make(chan *encoder.TextFitter, e.Threads)
	for range e.Threads {
		idle <- core.TokenFitter(t)
	}

	err := o.eachRun(ctx, e, s, t, func(run string) func() error {
		own := <-idle
		defer func() { idle <- own }()
		err := own.Add(encoder.Value{Text: run})
		if own.Distinct() > maxThreadTokens {
			mu.Lock()
			defer mu.Unlock()
			err = total.Take(own)
		}
		return func() error { return err }
	})
	for err == nil && len(idle) > 0 {
		err = total.Take(<-idle)
	}

	if errors.Is(err, encoder.ErrTooMany) {
		err = &core.Error{Path: s.Path, File: s.Files.Path, Msg: fmt.Sprintf("the text has more than %d different tokens; use %s", encoder.MaxDistinctTokens, remedy.Set("data.tokens", "char"))}
	}
	return total, err
}
