// SPDX-License-Identifier: MIT
import js from "@eslint/js";
import ts from "typescript-eslint";

export default ts.config({ ignores: ["src/v1-schemas.ts"] }, js.configs.recommended, ts.configs.recommendedTypeChecked, {
  languageOptions: { parserOptions: { projectService: true } },
  rules: {
    eqeqeq: "error",
    "max-len": ["error", 120],
    "no-restricted-syntax": [
      "error",
      { selector: "[name=/^(innerHTML|dangerouslySetInnerHTML)$/]", message: "User text must stay text." },
    ],
  },
});
