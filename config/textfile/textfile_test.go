package textfile

import "testing"

func TestDecode(t *testing.T) {
	for content, want := range map[string]string{
		"":                                    "",
		"plain \xff bytes\r\n":                "plain \xff bytes\r\n",
		"\ufeffa\r\n":                         "a\r\n",
		"\ufeffjoined\n\ufefffiles\n":         "joined\nfiles\n",
		"in\ufeffside":                        "in\ufeffside",
		"\xff\xfe\xe4\x00\n\x00\xff\xfeb\x00": "ä\nb",
		"\xfe\xff\xd8\x3d\xde\x00\x00":        "😀\ufffd",
		"\ufeffno \xff UTF-8":                 "no \xff UTF-8",
	} {
		if got := Decode([]byte(content)); string(got) != want {
			t.Errorf("%q: %q, want %q", content, got, want)
		}
	}
}
