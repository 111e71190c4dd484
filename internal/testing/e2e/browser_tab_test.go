//go:build browser

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// tab is a tab of Chromium whose methods end the test if they fail.
type tab struct {
	*browser.Page
	t *testing.T
}

// newTab starts Chromium. At the end of the test, each error in its console must contain one of the expected texts.
func newTab(t *testing.T, expected ...string) tab {
	chromium := tier.Browser(t)
	ctx, cancel := context.WithTimeout(context.Background(), patience) // t.Context would end before the browser is closed.
	t.Cleanup(cancel)
	page, err := browser.Open(ctx, chromium)
	noError(t, err)
	t.Cleanup(func() {
		for _, logged := range page.Close() {
			if !slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(logged, text) }) {
				t.Error("the console shows", logged)
			}
		}
	})
	noError(t, page.Emulate(1366, 640, false))
	return tab{page, t}
}

// open loads a URL. It leaves the current page first, because a browser loads nothing if only the part after # differs.
func (b tab) open(url string) {
	b.t.Helper()
	noError(b.t, b.Navigate("about:blank"))
	noError(b.t, b.Navigate(url))
}

// wait waits until a JavaScript expression is true. If it does not become true, the error includes the page's text.
func (b tab) wait(condition string) {
	b.t.Helper()
	if err := b.WaitFor(time.Minute, condition); err != nil {
		b.t.Fatalf("%v\nThe page shows:\n%s", err, b.text("body"))
	}
}

func (b tab) shows(selector string, texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.wait(showing(selector, text))
	}
}

func (b tab) click(label string) { b.t.Helper(); b.wait(clicking(label)) }

func (b tab) fill(name, value string) {
	b.t.Helper()
	b.wait(fmt.Sprintf(`Object.assign(document.querySelector('[name=%s]'), { value: %q })`, name, value))
}

func (b tab) text(selector string) string {
	b.t.Helper()
	text, err := browser.Evaluate[string](b.Page, fmt.Sprintf(`document.querySelector(%q).innerText`, selector))
	noError(b.t, err)
	return text
}

// fits checks that the page needs no sideways scrolling on a phone and on a small laptop. It scrolls to the element
// with the given selector, and saves a screenshot of each size, which `go test -artifacts` keeps.
func (b tab) fits(name, selector string) {
	b.t.Helper()
	for _, size := range [][2]int{{375, 667}, {1366, 640}} {
		noError(b.t, b.Emulate(size[0], size[1], false))
		excess, err := browser.Evaluate[int](b.Page, fmt.Sprintf(`new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn))).then(() => {
			document.querySelector(%q).scrollIntoView();
			return Math.max(...[...document.querySelectorAll('html, .page')].map((e) => e.scrollWidth - e.clientWidth));
		})`, selector))
		noError(b.t, err)
		if excess > 0 {
			b.t.Errorf("%s is %d pixels too wide for a window of %d", name, excess, size[0])
		}

		image, err := b.Screenshot("png")
		noError(b.t, err)
		noError(b.t, os.WriteFile(filepath.Join(b.t.ArtifactDir(), fmt.Sprintf("%s-%d.png", name, size[0])), image, 0o600))
	}
}

// showing returns a JavaScript condition: a visible element with the given selector contains the text.
func showing(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => e.checkVisibility() && e.textContent.includes(%q))`, selector, text)
}

// clicking returns a JavaScript condition that clicks the link or button with the given label, once it is enabled.
func clicking(label string) string {
	return fmt.Sprintf(`![...document.querySelectorAll('main a, main button:enabled')].find((e) => e.textContent === %q).click()`, label)
}
