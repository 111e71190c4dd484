//go:build browser

// Command shoot takes a screenshot of a URL, for the documentation:
//
//	shoot -o runs.webp -wait "document.querySelector('canvas')" http://127.0.0.1:7480
//
// It first waits until the JavaScript condition given with -wait is true. Any arguments after the URL are scripts,
// which it then runs in order, with a pause after each for the page to update.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
)

// settle is the pause that lets the page show the effect of a script.
const settle = 1500 * time.Millisecond

func main() {
	program := flag.String("browser", "/usr/bin/chromium", "path of Chromium")
	out := flag.String("o", "page.webp", "file to write: .webp or .png")
	width, height := flag.Int("width", 1280, "of the window"), flag.Int("height", 720, "of the window")
	ready := flag.String("wait", "true", "condition in JavaScript for which to wait")
	dark := flag.Bool("dark", false, "prefer a dark theme")
	flag.Parse()
	if flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "shoot: give a URL")
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	page, err := browser.Open(ctx, *program)
	if err == nil {
		err = errors.Join(page.Emulate(*width, *height, *dark), shoot(page, *out, *ready, flag.Args()))
		page.Close()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "shoot:", err)
		os.Exit(1)
	}
}

func shoot(page *browser.Page, out, ready string, args []string) error {
	if err := errors.Join(page.Navigate(args[0]), page.Wait(ready)); err != nil {
		return err
	}
	time.Sleep(settle)
	for _, script := range args[1:] {
		if err := page.Run(script); err != nil {
			return err
		}
		time.Sleep(settle)
	}
	image, err := page.Screenshot(strings.TrimPrefix(filepath.Ext(out), "."))
	if err != nil {
		return err
	}
	return os.WriteFile(out, image, 0o644)
}
