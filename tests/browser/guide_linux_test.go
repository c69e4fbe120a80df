package browser

import (
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// rawMarkdown is a function that returns the lines of some guides in which the console shows Markdown's own signs.
const rawMarkdown = `async (files) => {
	const { blocksOf } = await import('./console/guide.js');
	const found = [];
	for (const file of files) {
		const text = await (await fetch('console/guides/' + file)).text();
		for (const [, heading] of text.replace(/^ *\x60{3}[^]*?\x60{3}/gm, '').matchAll(/^#{1,2} (.*)/gm)) {
			const article = document.createElement('article');
			article.append(...blocksOf(text, file, heading.toLowerCase().replace(/[^\w -]/g, '').replaceAll(' ', '-')));
			article.querySelectorAll('pre, code').forEach((code) => code.remove());
			found.push(...(article.textContent.match(/.{0,40}(\x60|\]\(|\*\*).{0,40}/g) ?? []).map((line) => file + ': ' + line));
		}
	}
	return found.join('\n');
}`

func TestGuidesAndTheme(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	_, p := start(t)
	address := "http://" + process.Single(t).Admin + "/"
	p.Open(address)
	p.Await("#live", "live")

	var files []string
	for _, pattern := range []string{"failures.md", "start/*.md", "use/*.md", "operate/*.md"} {
		pages, err := fs.Glob(os.DirFS("../../docs"), pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("no page is %s: %v", pattern, err)
		}
		for _, page := range pages {
			files = append(files, path.Base(page))
		}
	}
	list, err := json.Marshal(files)
	must(t, err)
	if raw := p.Eval("(" + rawMarkdown + ")(" + string(list) + ")"); raw != "" {
		t.Errorf("the console shows raw Markdown:\n%s", raw)
	}

	click := func(selector string) { p.Eval("document.querySelector(`" + selector + "`).click()") }
	click("#problems-card h2 a")
	p.Await("#guide[open] h3", "Failures")
	click("#guide [data-guide$=killed]")
	p.Await("#guide[open] h3", "A node is killed")
	p.Eval("history.back()")
	p.Await("#guide[open] h3", "Failures")
	p.Eval("history.back()")
	p.Await("body:has(#guide:not([open])) #live", "live")

	click("#theme")
	p.Open(address)
	p.Await("#live", "live")
	if got := p.Eval("document.documentElement.style.colorScheme"); got != "light" {
		t.Errorf("after a reload the theme is %q", got)
	}
}
