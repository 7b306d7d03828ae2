#!/usr/bin/env node
// search.mjs DIRECTORY asks the search of the built site the questions in questions.txt, and fails unless each finds its
// page among the first three hits. With a question after DIRECTORY, it prints the hits for that question instead.
//
// It runs the script that a browser runs, with the site's index and settings, so the ranking is the same.
import fs from "node:fs";
import path from "node:path";
import vm from "node:vm";

const nodeRelease = 26;
const firstHits = 3;
// The types of the messages that the theme sends to its search worker.
const setupMessage = 0;
const queryMessage = 2;

function read(...parts) {
  return fs.readFileSync(path.join(...parts), "utf8");
}

// openSearch returns a function that gives the pages that a question finds, the best one first.
async function openSearch(site) {
  const settings = JSON.parse(read(site, "index.html").match(/<script id="__config"[^>]*>(.*?)<\/script>/s)[1]);
  let receive, answer;
  const worker = {
    console,
    addEventListener: (_, listener) => (receive = listener),
    postMessage: (message) => (answer = message.data),
  };
  worker.self = worker;
  vm.runInNewContext(read(site, settings.search), worker);

  const index = JSON.parse(read(site, "search/search_index.json"));
  const pipeline = settings.translations["search.config.pipeline"]?.split(/,\s*/); // version 9 has it in the index
  await receive({ data: { type: setupMessage, data: { ...index, options: { pipeline } } } });

  return async (question) => {
    await receive({ data: { type: queryMessage, data: question } });
    return answer.items.map((sections) => sections[0].location.split("#")[0].replace(/\.html$/, ".md") || "README.md");
  };
}

async function askQuestions(search) {
  const lines = read(import.meta.dirname, "questions.txt").split("\n").filter((line) => line && !line.startsWith("#"));
  for (const line of lines) {
    const [question, page] = line.split("|").map((field) => field.trim());
    const hits = (await search(question)).slice(0, firstHits);
    if (!hits.includes(page)) {
      console.error(`The search for "${question}" should find ${page}, but its first hits are: ${hits.join(", ")}`);
      process.exitCode = 1;
    }
  }
  if (!process.exitCode) {
    console.log(`The search finds the page for each of ${lines.length} questions.`);
  }
}

if (parseInt(process.versions.node) < nodeRelease) {
  console.error(`This check needs Node.js ${nodeRelease}, but the node in your PATH is ${process.version}.`);
  process.exit(1);
}
const [site, ...words] = process.argv.slice(2);
const search = await openSearch(site);
if (words.length > 0) {
  console.log((await search(words.join(" "))).join("\n"));
} else {
  await askQuestions(search);
}
