# Prints the images in a `docker save` archive that have a missing or damaged file. The input is the
# manifest.json of the archive. $members lists the files in the archive, and $checksums has a line FILE SHA256
# for each regular file. Damage is detected only since Docker 25, which names each file after its checksum.
# For older archives, this only checks that the files exist.
[$checksums / "\n" | .[] / " " | select(.[0] // "" | startswith("blobs/sha256/")) | select(.[0] != "blobs/sha256/\(.[1])")[0]]
  as $damaged
| .[] | select([.Config, .Layers[]?] - ($members / "\n" - $damaged) != [])
| .RepoTags[0] // .Config
