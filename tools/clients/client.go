// Command clients is the Go client of run.py.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
)

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if err := do(words[0], words[1], words[2]); err != nil {
			log.Fatal(err)
		}
	}
}

func do(method, url, file string) (err error) {
	var body []byte
	if method == http.MethodPost {
		if body, err = os.ReadFile(file); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv("AYDER_TOKEN"))
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	switch body, err = io.ReadAll(answer.Body); {
	case answer.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: %s %s", url, answer.Status, body)
	case err != nil || method == http.MethodPost:
		return err
	}
	return os.WriteFile(file, body, 0o600)
}
