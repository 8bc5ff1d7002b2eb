package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// loadConfigFile exports the settings of a config.json as PGEDGE_ variables. Variables that are
// already set are kept, because the environment takes precedence over the file.
func loadConfigFile(path string) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := json.Unmarshal(raw, &config); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return exportSettings("PGEDGE_", config)
}

func exportSettings(prefix string, section map[string]any) error {
	var err error
	for key, value := range section {
		name := prefix + strings.ToUpper(key)
		text := fmt.Sprint(value)
		switch typed := value.(type) {
		case map[string]any:
			err = errors.Join(err, exportSettings(name+"__", typed))
			continue
		case []any:
			text = strings.Join(each(typed, func(item any) string { return fmt.Sprint(item) }), ",")
		}
		err = errors.Join(err, os.Setenv(name, environment(name, text)))
	}
	return err
}

// requirePostgresPackages is the systemd counterpart of openDocker. As in the real program, a
// joining host is already a voting member when it gets here.
func requirePostgresPackages(ctx context.Context) error {
	for _, query := range [][]string{{"dpkg-query", "--show"}, {"rpm", "--query", "--all"}} {
		packages, err := exec.CommandContext(ctx, query[0], query[1:]...).Output()
		if err == nil && bytes.Contains(packages, []byte("pgedge-postgresql")) {
			return nil
		}
	}
	return errors.New("pgedge postgres not installed")
}
