// Package browser drives Chromium, for tests of the web page and for its pictures in the
// documentation. It speaks the Chrome DevTools Protocol: JSON messages that end with a zero byte,
// over two pipes. Every request has an id, which its answer repeats; messages without one are
// events.
package browser

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// Page is the only tab of a browser of its own.
type Page struct {
	cmd     *exec.Cmd
	profile string
	out     io.WriteCloser
	session string

	mu      sync.Mutex // guards what follows
	next    int
	waiting map[int]chan message
	faults  []string
	closed  error // why no answers come any more
}

// message is a request, an answer or an event.
type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// Open starts the Chromium at this path with an empty tab. The caller must Close it.
func Open(ctx context.Context, program string) (*Page, error) {
	profile, err := os.MkdirTemp("", "lockstep-browser-")
	if err != nil {
		return nil, fmt.Errorf("browser: %w", err)
	}
	p := &Page{profile: profile, waiting: map[int]chan message{}}
	if err := p.start(program); err != nil {
		return nil, errors.Join(fmt.Errorf("browser: %w", err), os.RemoveAll(profile))
	}
	if err := p.attach(ctx); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *Page) start(program string) error {
	p.cmd = exec.Command(program, "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--user-data-dir="+p.profile, "about:blank")
	theirIn, out, err := os.Pipe()
	if err != nil {
		return err
	}
	defer theirIn.Close()
	in, theirOut, err := os.Pipe()
	if err != nil {
		return errors.Join(err, out.Close())
	}
	defer theirOut.Close()
	p.cmd.ExtraFiles = []*os.File{theirIn, theirOut} // 3 and 4
	if err := p.cmd.Start(); err != nil {
		return errors.Join(err, out.Close(), in.Close())
	}
	p.out = out
	go p.read(in)
	return nil
}

// attach finds the tab.
func (p *Page) attach(ctx context.Context) error {
	var targets struct {
		Infos []struct {
			ID   string `json:"targetId"`
			Type string `json:"type"`
		} `json:"targetInfos"`
	}
	for {
		if err := p.Call(ctx, "Target.getTargets", nil, &targets); err != nil {
			return err
		}
		for _, t := range targets.Infos {
			if t.Type != "page" {
				continue
			}
			var session struct {
				ID string `json:"sessionId"`
			}
			if err := p.Call(ctx, "Target.attachToTarget", map[string]any{"targetId": t.ID, "flatten": true}, &session); err != nil {
				return err
			}
			p.session = session.ID
			return errors.Join(p.Call(ctx, "Runtime.enable", nil, nil), p.Call(ctx, "Log.enable", nil, nil), p.Call(ctx, "Page.enable", nil, nil))
		}
		if err := sleep(ctx); err != nil { // the tab is not there yet
			return err
		}
	}
}

// read passes on answers, and notes the errors that the page reports, until the browser ends.
func (p *Page) read(in io.ReadCloser) {
	defer in.Close()
	r := bufio.NewReader(in)
	for {
		text, err := r.ReadBytes(0)
		var m message
		if err == nil {
			err = json.Unmarshal(bytes.TrimSuffix(text, []byte{0}), &m)
		}
		p.mu.Lock()
		if err != nil {
			p.closed = fmt.Errorf("browser ended: %w", err)
			for id, c := range p.waiting {
				close(c)
				delete(p.waiting, id)
			}
			p.mu.Unlock()
			return
		}
		if m.Method == "Runtime.exceptionThrown" || m.Method == "Log.entryAdded" && strings.Contains(string(m.Params), `"level":"error"`) {
			p.faults = append(p.faults, string(m.Params))
		}
		if c := p.waiting[m.ID]; c != nil {
			c <- m
			delete(p.waiting, m.ID)
		}
		p.mu.Unlock()
	}
}

// Call sends a request of the protocol and reads its result, unless that is nil.
func (p *Page) Call(ctx context.Context, method string, params, result any) error {
	m := message{Session: p.session, Method: method}
	if params != nil {
		var err error
		if m.Params, err = json.Marshal(params); err != nil {
			return fmt.Errorf("%s: %w", method, err)
		}
	}
	answer := make(chan message, 1)
	p.mu.Lock()
	if p.closed != nil {
		defer p.mu.Unlock()
		return p.closed
	}
	p.next++
	m.ID = p.next
	p.waiting[m.ID] = answer
	text, err := json.Marshal(m)
	if err == nil {
		_, err = p.out.Write(append(text, 0))
	}
	p.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case m, ok := <-answer:
		if !ok {
			return fmt.Errorf("%s: %w", method, p.closed)
		}
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", method, ctx.Err())
	}
}

// Go opens an address.
func (p *Page) Go(ctx context.Context, address string) error {
	return p.Call(ctx, "Page.navigate", map[string]any{"url": address}, nil)
}

// Size sets the size of the window in CSS pixels, and whether the system prefers dark colours.
func (p *Page) Size(ctx context.Context, width, height int, dark bool) error {
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	return errors.Join(
		p.Call(ctx, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil),
		p.Call(ctx, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}}, nil))
}

// Run evaluates JavaScript in the page, waits for it if it is a promise, and reads its value,
// unless that is nil.
func (p *Page) Run(ctx context.Context, script string, value any) error {
	var r struct {
		Result struct {
			Value json.RawMessage `json:"value"`
		} `json:"result"`
		Exception *struct {
			Exception struct {
				Description string `json:"description"`
			} `json:"exception"`
		} `json:"exceptionDetails"`
	}
	if err := p.Call(ctx, "Runtime.evaluate", map[string]any{"expression": script, "awaitPromise": true, "returnByValue": true}, &r); err != nil {
		return err
	}
	if r.Exception != nil {
		return fmt.Errorf("%s: %s", script, r.Exception.Exception.Description)
	}
	if value == nil || len(r.Result.Value) == 0 {
		return nil
	}
	return json.Unmarshal(r.Result.Value, value)
}

// Wait waits until a JavaScript expression is true.
func (p *Page) Wait(ctx context.Context, condition string) error {
	for {
		var ok bool
		err := p.Run(ctx, "Boolean("+condition+")", &ok)
		if ok && err == nil {
			return nil
		}
		if late := sleep(ctx); late != nil {
			return errors.Join(fmt.Errorf("never true: %s", condition), err)
		}
	}
}

// Picture returns what the window shows as an image: png or webp.
func (p *Page) Picture(ctx context.Context, format string) ([]byte, error) {
	var shot struct {
		Data string `json:"data"`
	}
	if err := p.Call(ctx, "Page.captureScreenshot", map[string]any{"format": format, "quality": 85}, &shot); err != nil {
		return nil, err
	}
	return base64.StdEncoding.DecodeString(shot.Data)
}

// Faults returns the errors that the page has reported so far.
func (p *Page) Faults() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string(nil), p.faults...)
}

// Close ends the browser.
func (p *Page) Close() error {
	p.out.Close() // the browser ends with its pipe
	late := time.AfterFunc(5*time.Second, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	_ = p.cmd.Wait() // its exit code says nothing
	return os.RemoveAll(p.profile)
}

func sleep(ctx context.Context) error {
	select {
	case <-time.After(20 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
