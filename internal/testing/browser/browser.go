//go:build browser

// Package browser drives headless Chromium through chromedp, for the tests, the benchmark and the
// screenshots of the web UI. [Firefox] drives that browser too. No released program imports this package.
//
// This package and the files that use it have the build tag browser, so that go test ./... need not compile chromedp.
package browser

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
)

const (
	pollInterval = 50 * time.Millisecond // pollInterval is the time between two checks of a condition.
	drainTimeout = 30 * time.Second      // drainTimeout limits the wait for the remaining console messages.
	lastMessage  = "lockstep: end of the console"
)

// Page is a headless browser with a single tab. It is not safe for concurrent use.
type Page struct {
	ctx     context.Context // ctx is the chromedp context of the tab.
	release context.CancelFunc
	console sync.WaitGroup
	// errors collects the errors from the browser's console. Read it only after the goroutine that reads the console
	// has finished.
	errors []string
}

// Open starts the Chromium executable at the given path, with an empty tab. Canceling ctx stops the browser and ends
// every wait. The caller must call Close.
func Open(ctx context.Context, program string) (*Page, error) {
	options := slices.Concat(chromedp.DefaultExecAllocatorOptions[:], []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(program), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.Flag("disable-component-update", true), chromedp.StartTimeout(0)})
	ctx, stopAllocator := chromedp.NewExecAllocator(ctx, options...)
	ctx, stopTab := chromedp.NewContext(ctx)
	p := &Page{ctx: ctx, release: func() { stopTab(); stopAllocator() }}
	if err := chromedp.Do(ctx); err != nil {
		p.release()
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	messages := chromedp.Console(ctx)
	p.console.Go(func() {
		for m, err := range messages {
			if err != nil {
				p.errors = append(p.errors, "the console was not read to its end: "+err.Error())
				return
			}
			if m.Text == lastMessage {
				return
			}
			if m.IsException() || m.Type == chromedp.ConsoleError {
				p.errors = append(p.errors, m.URL+": "+m.Text)
			}
		}
	})
	return p, nil
}

// Close stops the browser, and returns the errors and uncaught exceptions that its console showed.
func (p *Page) Close() []string {
	// Stopping the browser would drop console messages that are still in transit. Messages arrive in order, so log a
	// marker and wait until it has been received.
	deadline := time.AfterFunc(drainTimeout, p.release)
	defer deadline.Stop()
	// Ignore the error: if this fails, the console reader fails too and records an error.
	_ = p.Wait(fmt.Sprintf("!console.info(%q)", lastMessage))
	p.console.Wait()
	p.release()
	return p.errors
}

// Navigate opens a URL and waits until it has loaded.
func (p *Page) Navigate(url string) error { return chromedp.Do(p.ctx, chromedp.Navigate(url)) }

// Emulate sets the size of the viewport in CSS pixels, and whether the system prefers a dark theme.
func (p *Page) Emulate(width, height int, dark bool) error {
	scheme := &emulation.MediaFeature{Name: "prefers-color-scheme", Value: "light"}
	if dark {
		scheme.Value = "dark"
	}
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{scheme}})
	return errors.Join(err, chromedp.Do(p.ctx, chromedp.EmulateViewport(int64(width), int64(height))))
}

// Preload makes every page that is loaded from now on run the given script before its own scripts.
func (p *Page) Preload(script string) error {
	_, err := chromedp.Call(p.ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: script})
	return err
}

// Run runs JavaScript in the page.
func (p *Page) Run(script string) error {
	_, err := Evaluate[chromedp.Void](p, script)
	return err
}

// Evaluate returns the value of a JavaScript expression. If the value is a promise, Evaluate awaits it.
func Evaluate[T any](p *Page, expression string) (T, error) {
	value, err := chromedp.Run(p.ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		err = fmt.Errorf("%s: %w", expression, err)
	}
	return value, err
}

// Wait waits until a JavaScript expression is true. Unlike chromedp.Poll, it keeps polling after exceptions and
// navigations.
func (p *Page) Wait(condition string) error {
	return p.WaitFor(math.MaxInt64, condition)
}

// WaitFor is like Wait, but gives up after the given time. The page remains usable.
func (p *Page) WaitFor(limit time.Duration, condition string) error {
	ctx, cancel := context.WithTimeout(p.ctx, limit)
	defer cancel()
	return poll(ctx, condition, func() (bool, error) { return Evaluate[bool](p, "Boolean("+condition+")") })
}

// poll calls check until it returns true. If ctx ends first, the error names the condition and check's last error.
func poll(ctx context.Context, condition string, check func() (bool, error)) error {
	for {
		ok, err := check()
		if ok {
			return nil
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("never true: %s", condition), err)
		}
	}
}

// Press types the given keys, which are characters or constants from chromedp's package kb.
func (p *Page) Press(keys string) error { return chromedp.Do(p.ctx, chromedp.KeyEvent(keys)) }

// Choose selects files or a folder in an HTML file input element. The first argument is a CSS selector for that
// element.
func (p *Page) Choose(input string, paths ...string) error {
	return chromedp.Do(p.ctx, chromedp.SetUploadFiles(input, paths))
}

// DownloadTo makes the browser save downloads in dir. A file appears under its final name only when it is complete.
func (p *Page) DownloadTo(dir string) error {
	_, err := chromedp.Call(p.ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{Behavior: browser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir})
	return err
}

// AcceptCertificates makes the browser accept certificates of unknown authorities, as a user does who confirms its warning.
func (p *Page) AcceptCertificates() error {
	_, err := chromedp.Call(p.ctx, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
	return err
}

// Screenshot returns an image of the viewport. format is "png" or "webp".
func (p *Page) Screenshot(format string) ([]byte, error) {
	shot, err := chromedp.Call(p.ctx, page.CaptureScreenshot, page.CaptureScreenshotParams{Format: page.CaptureScreenshotFormat(format), Quality: new(int64(85))})
	return shot.Data, err
}
