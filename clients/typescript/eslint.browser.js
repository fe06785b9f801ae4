// The rules for the console's scripts. The type checker finds undefined names there.
import js from "@eslint/js";

export default [js.configs.recommended, { languageOptions: { sourceType: "script" }, rules: { "no-undef": "off" } }];
