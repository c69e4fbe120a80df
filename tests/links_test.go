package tests

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvstore/server/console"
	"kvstore/tests/need"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^):]+)\)`) // without a scheme
	guideName    = regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?|[\w-]+\.md#[\w-]+`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$|<a id="([\w-]+)">`)
	punctuation  = regexp.MustCompile(`[^\w -]`)
)

// manual returns the paths of the pages below docs/.
func manual(t *testing.T) (pages []string) {
	err := fs.WalkDir(os.DirFS(root), "docs", func(file string, _ fs.DirEntry, err error) error {
		if path.Ext(file) == ".md" {
			pages = append(pages, file)
		}
		return err
	})
	if err != nil || len(pages) < 10 {
		t.Fatalf("found %d pages: %v", len(pages), err)
	}
	return pages
}

// hasSection reports whether a page has a heading or an anchor with this name.
func hasSection(page, section string) bool {
	return slices.ContainsFunc(heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1), func(h []string) bool {
		return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(h[1]+h[2]), ""), " ", "-") == section
	})
}

// leadsSomewhere reports whether a file of the repository exists, with the section after # if there is one.
func leadsSomewhere(t *testing.T, link string) bool {
	file, section, wanted := strings.Cut(link, "#")
	if _, err := os.Stat(path.Join(root, file)); err != nil || !wanted {
		return err == nil
	}
	return hasSection(text(t, file), section)
}

// askConsole returns the console's answer for the name of a guide.
func askConsole(name string) *httptest.ResponseRecorder {
	mux, answer := http.NewServeMux(), httptest.NewRecorder()
	console.HandlePage(mux)
	mux.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/console/guides/"+name, nil))
	return answer
}

// consoleShows reports whether the console serves a guide, with the section after # if there is one.
func consoleShows(link string) bool {
	name, section, wanted := strings.Cut(link, "#")
	answer := askConsole(name)
	return answer.Code == http.StatusOK && (!wanted || hasSection(answer.Body.String(), section))
}

// linksOf returns the paths that a page links to, or that a program or a file of deploy/ names. It also
// returns the guides that a program names for the console, which have no folder.
func linksOf(t *testing.T, file string) (paths, guides []string) {
	if path.Ext(file) == ".md" {
		for _, found := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(text(t, file), ""), -1) {
			if strings.HasPrefix(found[1], "#") {
				paths = append(paths, file+found[1])
			} else {
				paths = append(paths, path.Join(path.Dir(file), found[1]))
			}
		}
	} else if isSource := slices.Contains([]string{".go", ".js", ".html"}, path.Ext(file)); isSource || strings.HasPrefix(file, "deploy/") {
		for _, name := range guideName.FindAllString(text(t, file), -1) {
			if strings.HasPrefix(name, "docs/") {
				paths = append(paths, name)
			} else {
				guides = append(guides, name)
			}
		}
	}
	return paths, guides
}

// Each link of a page, the console, an alert, the dashboard or an error text leads to a file and a section.
func TestLinks(t *testing.T) {
	need.Long(t)
	found := 0
	err := fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if slices.Contains([]string{".git", "node_modules", "dist"}, entry.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		paths, guides := linksOf(t, file)
		found += len(paths)
		for _, link := range slices.Concat(slices.DeleteFunc(guides, consoleShows),
			slices.DeleteFunc(paths, func(p string) bool { return leadsSomewhere(t, p) })) {
			t.Errorf("%s links to %s, which does not exist", file, link)
		}
		return nil
	})
	if err != nil || found < 200 {
		t.Errorf("found only %d links: %v", found, err)
	}
}

// testdata/released_guides.txt has the pages of the previous release, and each section that its
// console, alerts, dashboard or messages have named. Alerts and `kvstore status` print the sections of
// failures.md as paths, so that page also keeps its place in the repository and in the packages.
func TestReleasedLinks(t *testing.T) {
	for link := range strings.FieldsSeq(text(t, "tests/testdata/released_guides.txt")) {
		if !consoleShows(link) {
			t.Errorf("the console does not show %s", link)
		}
		if strings.HasPrefix(link, "failures.md") && !leadsSomewhere(t, "docs/"+link) {
			t.Errorf("docs/%s does not exist", link)
		}
	}
	for _, c := range console.Conditions() {
		if !leadsSomewhere(t, "docs/"+c.Guide) {
			t.Errorf("kvstore status prints docs/%s, which does not exist", c.Guide)
		}
	}
}

// The console finds a page by its file name, so two pages with one name would hide each other.
func TestConsoleServesEveryPage(t *testing.T) {
	for _, page := range manual(t) {
		answer := askConsole(path.Base(page))
		if answer.Body.String() != text(t, page) || answer.Header().Get("Guide-Page") != page {
			t.Errorf("for %s the console answers %d, %v", page, answer.Code, answer.Header())
		}
	}
	for _, name := range []string{"missing.md", "guides.go", "use", "*.md"} {
		if answer := askConsole(name); answer.Code != http.StatusNotFound {
			t.Errorf("for %s the console answers %d", name, answer.Code)
		}
	}
}
